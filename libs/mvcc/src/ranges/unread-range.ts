/**
 * Reads the key-values of a response that is too large for memory, while the response is being sent.
 *
 * A transaction of 100 bytes may return a gigabyte. etcd builds the whole response in memory. Here that would
 * break the member's memory limit, and would block the entries after the transaction until all is read.
 *
 * But the store keeps old versions, so the key-values can be read later. The response gets only an
 * `UnreadRange`: the request, and the revision at which to read it. This file turns it into chunks of
 * key-values. Each chunk opens a new scan, so the store may go on changing in between, as long as that
 * revision's history is kept. The range is read twice: `measure` finds the size, which gRPC must send first,
 * and `read` yields the contents.
 *
 * Two cases need more than a scan at one revision:
 *
 * - A range in a transaction sees the earlier operations of that transaction, but not the later ones. No
 *   revision shows that state. So the range is read at the revision before the transaction, and the keys that
 *   were `changed` so far are taken from the next revision. If the transaction changes a key twice, the
 *   `UnreadRange` itself has the versions in between (`interim`).
 * - A sorted range may not fit into memory either. It is then read in several passes, and each pass selects
 *   the next key-values in the sort order, as many as fit. The time grows with the square of the range's
 *   size.
 */
import { compareBytes, equalBytes } from "@quorate/base";
import { isSingleKey, rangeContains } from "../model/key-range";
import { openStoredVersions } from "./open-versions";
import { versionBytes, isFiltered, matchesFilters } from "./range-rows";
import { limitsBeforeSorting, sortComparator, type Comparator } from "./sorting";
import { detachedCopy, withoutValue, withValues } from "../rows/stored-version";
import type {
  KeyValue,
  RangeRequest,
  RangeResponse,
  Revision,
  UnreadRange,
  StoredVersion,
} from "../model/types";
import { versionAt } from "./versions";
import type { ReadView } from "../model/view";

/**
 * Returns the store as it is now. The store may change between two chunks, as long as it keeps the history at
 * the revision of the range.
 */
export type CurrentStore = () => { readonly view: ReadView; readonly revision: Revision };

export interface UnreadRangeLimits {
  /** The bytes of the key-values in one chunk. The last key-value may exceed them. Default 128 KiB. */
  readonly chunkBytes?: number;
  /**
   * Returns how much memory one pass over a sorted range may use for the key-values that it selects. The
   * result may change during the pass.
   */
  readonly sortedBytes: () => number;
}

/**
 * A generator of chunks of versions. Each chunk takes a few milliseconds at most. A chunk may be empty, so
 * that the caller can pause.
 */
type Chunks<Version, Result = void> = Generator<readonly Version[], Result, void>;

const CHUNK_BYTES = 128 * 1024;
/** The heap memory of a selected key-value, without its bytes. */
const KEY_VALUE_OBJECT_BYTES = 200;
/** How many rows a key count reads before it yields to its caller. */
const COUNT_STEP_ROWS = 1000;

/**
 * Returns a response whose key-values are all read later.
 *
 * @param currentRevision The revision of the response.
 */
export function unreadResponse(request: RangeRequest, currentRevision: Revision): RangeResponse {
  const unread = {
    request: request.revision > 0 ? request : { ...request, revision: currentRevision },
    changed: [],
  };
  return { revision: currentRevision, kvs: [], more: false, count: 0, unread };
}

/** Reads ranges of any size in chunks, with little memory. No scan stays open between two chunks. */
export class UnreadRangeReader {
  constructor(
    private readonly store: CurrentStore,
    private readonly limits: UnreadRangeLimits,
  ) {}

  /**
   * Yields the key-values of the response in any order, and without reading large values. That is enough to
   * compute its size.
   */
  *measure(range: UnreadRange): Chunks<StoredVersion, Pick<RangeResponse, "more" | "count">> {
    const { request } = range;
    if (request.countOnly) return { more: false, count: yield* this.#count(range) };
    const chunks = request.limit > 0 ? this.#sortedVersions(range) : this.#matchingVersions(range);
    let returnedCount = 0;
    const more = yield* takeUpTo(request.limit, chunks, (chunk) => {
      returnedCount += chunk.length;
      return request.keysOnly ? chunk.map(withoutValue) : chunk;
    });
    return { more, count: more || isFiltered(request) ? yield* this.#count(range) : returnedCount };
  }

  /** Yields the key-values of the response. */
  *read(range: UnreadRange): Chunks<KeyValue> {
    const { limit, keysOnly, countOnly } = range.request;
    if (countOnly) return;
    yield* takeUpTo(limit, this.#sortedVersions(range), (chunk) =>
      keysOnly ? chunk.map(withoutValue) : withValues(this.store().view, chunk),
    );
  }

  /** Yields the versions that pass the request's filters, in the order of the response. */
  *#sortedVersions(range: UnreadRange): Chunks<StoredVersion> {
    const requestComparator = sortComparator(range.request);
    if (requestComparator === undefined) return yield* this.#matchingVersions(range);
    const compare: Comparator = (a, b) => requestComparator(a, b) || compareBytes(a.key, b.key);
    for (let lastOfPreviousPass: KeyValue | undefined; ;) {
      const { selected, isLastPass } = yield* this.#selectNextInSortOrder(range, compare, lastOfPreviousPass);
      for (let index = 0; index < selected.length;)
        yield this.#readChunk(() => {
          const kv = selected[index++];
          if (kv === undefined) return undefined;
          return (
            range.interim?.find(({ key }) => equalBytes(key, kv.key)) ??
            versionAt(this.store().view, kv.key, kv.modRevision)
          );
        }).chunk;
      if (isLastPass) return;
      lastOfPreviousPass = selected.at(-1);
    }
  }

  /**
   * Reads the whole range once, and selects the first key-values that sort after `after`: as many as fit into
   * memory, and at least one.
   */
  *#selectNextInSortOrder(
    range: UnreadRange,
    compare: Comparator,
    after: KeyValue | undefined,
  ): Chunks<never, { readonly selected: readonly KeyValue[]; readonly isLastPass: boolean }> {
    const { request } = range;
    const selected: KeyValue[] = [];
    let selectedBytes = 0;
    let firstDropped: KeyValue | undefined;
    const { sortedBytes: bytesMax } = this.limits;
    const selectedMax = request.limit > 0 ? request.limit + 1 : Infinity;
    const candidatesMax = limitsBeforeSorting(request) ? selectedMax : Infinity;
    const toComparable = (chunk: readonly StoredVersion[]): KeyValue[] =>
      request.sortTarget === "value" ? withValues(this.store().view, chunk) : chunk.map(withoutValue);
    for (const chunk of takeUpTo(candidatesMax, this.#matchingVersions(range), toComparable)) {
      for (const kv of chunk) {
        if (after !== undefined && compare(kv, after) <= 0) continue;
        if (firstDropped !== undefined && compare(kv, firstDropped) > 0) continue;
        selected.push(detachedCopy(kv));
        selectedBytes += KEY_VALUE_OBJECT_BYTES + versionBytes(kv);
      }
      if (selectedBytes > bytesMax() || selected.length > 2 * selectedMax) {
        selected.sort(compare);
        while (selected.length > 1 && (selectedBytes > bytesMax() / 2 || selected.length > selectedMax)) {
          firstDropped = selected.pop()!;
          selectedBytes -= KEY_VALUE_OBJECT_BYTES + versionBytes(firstDropped);
        }
      }
      yield [];
    }
    return { selected: selected.sort(compare), isLastPass: firstDropped === undefined };
  }

  *#matchingVersions(range: UnreadRange): Chunks<StoredVersion> {
    for (const chunk of this.#visibleVersions(range))
      yield chunk.filter((version) => matchesFilters(range.request, version));
  }

  /**
   * Yields all versions that the range sees, in key order: the versions at the request's revision, overlaid
   * with the changes of the earlier operations in the same transaction.
   */
  *#visibleVersions({ request, changed, interim }: UnreadRange): Chunks<StoredVersion> {
    const versionsPutByTxn: readonly StoredVersion[] =
      interim ??
      changed
        .filter((keys) => isSingleKey(keys) && rangeContains(request, keys.key))
        .flatMap(({ key }) => versionAt(this.store().view, key, (request.revision + 1) as Revision) ?? []);
    const pendingPuts = versionsPutByTxn.toSorted((a, b) => compareBytes(a.key, b.key));
    for (const storedChunk of this.#storedVersions(request)) {
      let chunk: StoredVersion[] = [];
      for (const version of storedChunk) {
        // Each version that the transaction has put ends a chunk, because its value may be large.
        while (pendingPuts.length > 0 && compareBytes(pendingPuts[0]!.key, version.key) < 0) {
          yield [...chunk, pendingPuts.shift()!];
          chunk = [];
        }
        if (!changed.some((keys) => rangeContains(keys, version.key))) chunk.push(version);
      }
      yield chunk;
    }
    for (const version of pendingPuts) yield [version];
  }

  *#storedVersions(request: RangeRequest): Chunks<StoredVersion> {
    for (let key: Uint8Array | undefined = request.key; key !== undefined;) {
      const { view, revision } = this.store();
      const versions = openStoredVersions(view, { ...request, key }, request.revision, revision);
      let chunkResult;
      try {
        chunkResult = this.#readChunk(() => versions.next());
        key = chunkResult.isLast || isSingleKey(request) ? undefined : versions.nextKey;
      } finally {
        versions.close();
      }
      yield chunkResult.chunk;
    }
  }

  #readChunk(nextVersion: () => StoredVersion | undefined): {
    readonly chunk: StoredVersion[];
    /** True if no versions are left after this chunk. */
    readonly isLast: boolean;
  } {
    const chunk: StoredVersion[] = [];
    for (let bytes = 0; bytes < (this.limits.chunkBytes ?? CHUNK_BYTES);) {
      const version = nextVersion();
      if (version === undefined) return { chunk, isLast: true };
      chunk.push(version);
      bytes += versionBytes(version);
    }
    return { chunk, isLast: false };
  }

  *#count(range: UnreadRange): Chunks<never, number> {
    const { request, changed } = range;
    let count = 0;
    if (changed.length > 0) {
      for (const { length } of this.#visibleVersions(range)) {
        count += length;
        yield [];
      }
      return count;
    }
    for (let key: Uint8Array | undefined = request.key; key !== undefined; yield []) {
      const { view, revision } = this.store();
      const versions = openStoredVersions(view, { ...request, key }, request.revision, revision);
      try {
        const keyCount = versions.countRemaining(COUNT_STEP_ROWS);
        count += keyCount.count;
        key = keyCount.next;
      } finally {
        versions.close();
      }
    }
    return count;
  }
}

/**
 * Yields the first `limit` versions of `chunks`, each chunk passed through `convert`. A limit of 0 or less
 * means all versions.
 *
 * @returns True if there are more versions than the limit.
 */
function* takeUpTo<Version>(
  limit: number,
  chunks: Chunks<StoredVersion>,
  convert: (chunk: readonly StoredVersion[]) => readonly Version[],
): Chunks<Version, boolean> {
  let remaining = limit > 0 ? limit : Infinity;
  for (const chunk of chunks) {
    yield convert(chunk.slice(0, remaining));
    remaining -= chunk.length;
    if (remaining < 0) return true;
  }
  return false;
}
