/**
 * Counts keys at past revisions, for clients that read a list page by page.
 *
 * Each page has the number of all keys from its start to the end of the list, at the revision of the first page. Reading them all for
 * each page would take time in the square of the list's size. So the count goes from page to page: the end of each page gets a *mark* with
 * its *rank*, which is the number of keys of the list before it. The count from a mark on is the rank of the list's end, less its own.
 *
 * A client may send its pages to several members. A member then reads the keys from its last mark to the new page, so it still reads each
 * key only once. A list needs only its newest marks, so thousands of lists can be read at once.
 */
import { binaryString, compareBytes, Deque, equalBytes, successorOf } from "@quorate/base";
import { indexOfKey } from "../changes/sorted-rows";
import { isBefore } from "../model/key-range";
import type { Revision } from "../model/types";
import type { KeyCount, ListedKeys } from "../model/view";
import type { KeyReader } from "./key-counts";

/** The keys up to one end, at one revision. */
interface List {
  readonly id: string;
  /** In key order. */
  readonly marks: Mark[];
  /** The rank of the end, once it is known. */
  endRank: number | undefined;
}

interface Mark {
  readonly list: List;
  readonly key: Uint8Array;
  readonly rank: number;
}

type KeysRead = Omit<KeyCount, "count">;

/** @param to `undefined`: no upper end. */
export type OpenPastKeys = (at: Revision, from: Uint8Array, to: Uint8Array | undefined) => KeyReader;

/** The heap memory of a mark and of its list, without their keys. */
const MARK_BYTES = 400;
/** One count reads at most so many keys between a mark and its start. */
const GAP_KEYS_MAX = 10_000;

export class PastCounts {
  readonly #lists = new Map<string, List>();
  /** Oldest first. */
  readonly #marks = new Deque<Mark>();
  #bytes = 0;

  constructor(
    private readonly open: OpenPastKeys,
    private readonly bytesMax: number,
  ) {}

  /**
   * @param readMax Stops after this many read keys, or twice as many if it begins far from a mark. 1 or more.
   * @returns A `next` that equals `from` if it hasn't reached `from` yet. The next call goes on from there.
   */
  count(at: Revision, from: Uint8Array, to: Uint8Array | undefined, readMax: number): KeyCount {
    if (!isBefore(from, to)) return { count: 0, read: 0, next: undefined };
    this.#makeRoom();
    const before = this.#markBefore(at, from, to);
    const { list } = before;
    const gap = this.#read(at, before, from, Math.min(readMax, GAP_KEYS_MAX));
    if (gap.next !== undefined) {
      // The mark is far away, so the range itself may be shorter.
      const { read, next } = this.#count(at, from, to, readMax);
      return { count: next === undefined ? read : 0, read: gap.read + read, next: next && from };
    }
    const { rank } = gap.read === 0 ? before : this.#mark(list, from, before.rank + gap.read);
    if (list.endRank !== undefined) return { count: list.endRank - rank, read: gap.read, next: undefined };
    const last = list.marks.at(-1)!;
    const rest = this.#read(at, last, to, Math.max(1, readMax - gap.read));
    if (rest.next === undefined) list.endRank = last.rank + rest.read;
    return { count: last.rank + rest.read - rank, read: gap.read + rest.read, next: rest.next };
  }

  /** Marks the end of a page. @param countAll Counts the keys from the start of the page on, if that is cheap. */
  listed({ at, from, to, count, next }: ListedKeys, countAll?: () => number | undefined): void {
    this.#makeRoom();
    const { list, key, rank } = this.#markBefore(at, from, to);
    if (!equalBytes(key, from)) return;
    const all = list.endRank === undefined ? countAll?.() : undefined;
    if (all !== undefined) list.endRank = rank + all;
    this.#mark(list, next, rank + count);
  }

  /** Returns the last mark at or before `from`. If there is none, the list begins anew at `from`. */
  #markBefore(at: Revision, from: Uint8Array, to: Uint8Array | undefined): Mark {
    const id = to === undefined ? `${at}` : `${at} ${binaryString(to)}`;
    const marks = this.#lists.get(id)?.marks ?? [];
    const known = marks[indexOfKey(marks, successorOf(from)) - 1];
    if (known !== undefined) return known;
    const list: List = { id, marks: [], endRank: undefined };
    this.#lists.set(id, list);
    return this.#mark(list, from, 0);
  }

  /** Counts the keys from a mark to `to`. If they are more than `readMax`, it marks where it has stopped. */
  #read(at: Revision, { list, key, rank }: Mark, to: Uint8Array | undefined, readMax: number): KeysRead {
    const { read, next } = this.#count(at, key, to, readMax);
    return { read, next: next && this.#mark(list, next, rank + read).key };
  }

  #count(at: Revision, from: Uint8Array, to: Uint8Array | undefined, readMax: number): KeysRead {
    if (!isBefore(from, to)) return { read: 0, next: undefined };
    using keys = this.open(at, from, to);
    for (let read = 0; ; read += 1) {
      const next = keys.next()?.key;
      if (next === undefined || read >= readMax) return { read, next };
    }
  }

  #mark(list: List, key: Uint8Array, rank: number): Mark {
    const at = indexOfKey(list.marks, key);
    const known = list.marks[at];
    if (known !== undefined && compareBytes(known.key, key) === 0) return known;
    const mark = { list, key: new Uint8Array(key), rank };
    list.marks.splice(at, 0, mark);
    this.#marks.push(mark);
    this.#bytes += bytesOf(mark);
    return mark;
  }

  #makeRoom(): void {
    while (this.#bytes > this.bytesMax) {
      const oldest = this.#marks.shift()!;
      const { list } = oldest;
      list.marks.splice(indexOfKey(list.marks, oldest.key), 1);
      if (list.marks.length === 0 && this.#lists.get(list.id) === list) this.#lists.delete(list.id);
      this.#bytes -= bytesOf(oldest);
    }
  }
}

function bytesOf({ key, list }: Mark): number {
  return MARK_BYTES + key.length + list.id.length;
}
