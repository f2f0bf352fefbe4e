/**
 * Counts keys at past revisions, for clients that read a list page by page.
 *
 * Each page has the number of all keys from its start to the end of the list, at the revision of the first
 * page. Reading them all for each page would take quadratic time. So the count is carried from page to page:
 * the end of each page gets a *checkpoint* with its *rank*, which is the number of the list's keys before it.
 * The count from a checkpoint on is the rank of the list's end minus the checkpoint's rank.
 *
 * A client may send its pages to several members. A member then reads the keys from its last checkpoint to
 * the new page, so it still reads each key only once. A list needs only its newest checkpoints, so thousands
 * of lists can be read at once.
 */
import { binaryString, compareBytes, Deque, equalBytes, successorOf } from "@quorate/base";
import { indexOfKey } from "../changes/sorted-rows";
import { isBefore } from "../model/key-range";
import type { Revision } from "../model/types";
import type { KeyCount, ListPage } from "../model/view";
import type { KeyReader } from "./key-counts";

/** A paginated list, identified by its revision and the end of its range. */
interface PagedList {
  /** The revision and the range end, joined into one string. */
  readonly id: string;
  /** The list's checkpoints, in key order. */
  readonly checkpoints: Checkpoint[];
  /** The total number of keys in the list (the rank of the list's end), once it is known. */
  endRank: number | undefined;
}

/** A position in a list: a key, and the number of the list's keys before it. */
interface Checkpoint {
  readonly list: PagedList;
  readonly key: Uint8Array;
  readonly rank: number;
}

/** How many keys were read (`read`), and the key at which reading stopped early, if it did (`next`). */
type KeysRead = Omit<KeyCount, "count">;

/**
 * Opens a reader for the keys of a range at a past revision.
 *
 * @param to `undefined` means no upper bound.
 */
export type OpenPastKeys = (revision: Revision, from: Uint8Array, to: Uint8Array | undefined) => KeyReader;

/**
 * The heap memory of a checkpoint (a remembered position in a paginated list) and of its list, without their
 * keys.
 */
const CHECKPOINT_OVERHEAD_BYTES = 400;
/**
 * The maximum number of keys that one count reads to get from the nearest checkpoint (a remembered position
 * in a paginated list) to the start of the requested range.
 */
const KEYS_FROM_CHECKPOINT_MAX = 10_000;

export class PastCounts {
  readonly #lists = new Map<string, PagedList>();
  /** The checkpoints of all lists, oldest first. */
  readonly #checkpoints = new Deque<Checkpoint>();
  #memoryBytes = 0;

  constructor(
    private readonly open: OpenPastKeys,
    private readonly bytesMax: number,
  ) {}

  /**
   * Counts the keys of a range at a past revision.
   *
   * @param readMax The count stops after it has read this many keys. It may read twice as many if `from` is
   *   far from a checkpoint (a position in the list up to which the keys are counted). At least 1.
   * @returns The count. If its `next` equals `from`, only keys before `from` were read so far. The caller
   *   must then call again.
   */
  count(revision: Revision, from: Uint8Array, to: Uint8Array | undefined, readMax: number): KeyCount {
    if (!isBefore(from, to)) return { count: 0, read: 0, next: undefined };
    this.#enforceMemoryLimit();
    const checkpoint = this.#checkpointBefore(revision, from, to);
    const { list } = checkpoint;
    const readFromCheckpoint = this.#countFromCheckpoint(
      revision,
      checkpoint,
      from,
      Math.min(readMax, KEYS_FROM_CHECKPOINT_MAX),
    );
    if (readFromCheckpoint.next !== undefined) {
      // The checkpoint is far away, so reading the range itself may be cheaper.
      const { read, next } = this.#countByReading(revision, from, to, readMax);
      return {
        count: next === undefined ? read : 0,
        read: readFromCheckpoint.read + read,
        next: next && from,
      };
    }
    const { rank: keysBeforeFrom } =
      readFromCheckpoint.read === 0
        ? checkpoint
        : this.#addCheckpoint(list, from, checkpoint.rank + readFromCheckpoint.read);
    if (list.endRank !== undefined)
      return { count: list.endRank - keysBeforeFrom, read: readFromCheckpoint.read, next: undefined };
    const lastCheckpoint = list.checkpoints.at(-1)!;
    const remainder = this.#countFromCheckpoint(
      revision,
      lastCheckpoint,
      to,
      Math.max(1, readMax - readFromCheckpoint.read),
    );
    if (remainder.next === undefined) list.endRank = lastCheckpoint.rank + remainder.read;
    return {
      count: lastCheckpoint.rank + remainder.read - keysBeforeFrom,
      read: readFromCheckpoint.read + remainder.read,
      next: remainder.next,
    };
  }

  /**
   * Remembers how many keys of a paginated list lie before the end of this page, as a checkpoint for counting
   * the next page.
   *
   * @param countRemainingKeys Counts the keys from the start of the page on, if that is cheap.
   */
  recordPage(
    { revision, from, to, count, next }: ListPage,
    countRemainingKeys?: () => number | undefined,
  ): void {
    this.#enforceMemoryLimit();
    const { list, key, rank } = this.#checkpointBefore(revision, from, to);
    if (!equalBytes(key, from)) return;
    const remainingKeyCount = list.endRank === undefined ? countRemainingKeys?.() : undefined;
    if (remainingKeyCount !== undefined) list.endRank = rank + remainingKeyCount;
    this.#addCheckpoint(list, next, rank + count);
  }

  /**
   * Returns the last checkpoint (a key, with the number of the list's keys before it) at or before `from`. If
   * there is none, a new list begins at `from`.
   */
  #checkpointBefore(revision: Revision, from: Uint8Array, to: Uint8Array | undefined): Checkpoint {
    const listId = to === undefined ? `${revision}` : `${revision} ${binaryString(to)}`;
    const checkpoints = this.#lists.get(listId)?.checkpoints ?? [];
    const existingCheckpoint = checkpoints[indexOfKey(checkpoints, successorOf(from)) - 1];
    if (existingCheckpoint !== undefined) return existingCheckpoint;
    const list: PagedList = { id: listId, checkpoints: [], endRank: undefined };
    this.#lists.set(listId, list);
    return this.#addCheckpoint(list, from, 0);
  }

  /**
   * Counts the keys from a checkpoint (a remembered position in a list) to `to`. If there are more than
   * `readMax` keys, the count stops there and adds a new checkpoint.
   */
  #countFromCheckpoint(
    revision: Revision,
    { list, key, rank }: Checkpoint,
    to: Uint8Array | undefined,
    readMax: number,
  ): KeysRead {
    const { read, next } = this.#countByReading(revision, key, to, readMax);
    return { read, next: next && this.#addCheckpoint(list, next, rank + read).key };
  }

  #countByReading(
    revision: Revision,
    from: Uint8Array,
    to: Uint8Array | undefined,
    readMax: number,
  ): KeysRead {
    if (!isBefore(from, to)) return { read: 0, next: undefined };
    using keys = this.open(revision, from, to);
    for (let read = 0; ; read += 1) {
      const next = keys.next()?.key;
      if (next === undefined || read >= readMax) return { read, next };
    }
  }

  #addCheckpoint(list: PagedList, key: Uint8Array, rank: number): Checkpoint {
    const index = indexOfKey(list.checkpoints, key);
    const existing = list.checkpoints[index];
    if (existing !== undefined && compareBytes(existing.key, key) === 0) return existing;
    const checkpoint = { list, key: new Uint8Array(key), rank };
    list.checkpoints.splice(index, 0, checkpoint);
    this.#checkpoints.push(checkpoint);
    this.#memoryBytes += checkpointMemoryBytes(checkpoint);
    return checkpoint;
  }

  #enforceMemoryLimit(): void {
    while (this.#memoryBytes > this.bytesMax) {
      const oldest = this.#checkpoints.shift()!;
      const { list } = oldest;
      list.checkpoints.splice(indexOfKey(list.checkpoints, oldest.key), 1);
      if (list.checkpoints.length === 0 && this.#lists.get(list.id) === list) this.#lists.delete(list.id);
      this.#memoryBytes -= checkpointMemoryBytes(oldest);
    }
  }
}

function checkpointMemoryBytes({ key, list }: Checkpoint): number {
  return CHECKPOINT_OVERHEAD_BYTES + key.length + list.id.length;
}
