import { afterPrefix, compareBytes, copyBytes, successorOf } from "@quorate/base";
import type { CountedView } from "./counted-view";
import { liveKeyValueBytes } from "../rows/latest-row";

/** A prefix or a single key, with the bytes of its keys and current values. */
export interface PartSize {
  /** The prefix or the key itself. */
  readonly name: Uint8Array;
  readonly isPrefix: boolean;
  /** The number of keys. */
  readonly keys: number;
  readonly bytes: number;
}

export interface PrefixSizes {
  /** The size of the whole prefix that was requested. */
  readonly total: PartSize;
  /** The sizes of the sub-prefixes and single keys directly below the prefix, in key order. */
  readonly parts: readonly PartSize[];
  /** The key at which the next page begins. */
  readonly next: Uint8Array | undefined;
}

/**
 * A long computation that runs in steps. Each step yields the approximate number of rows that it has read.
 * The store may change between steps.
 */
export type Steps<Result> = Generator<number, Result, void>;

const SLASH = 0x2f;
/** The number of sub-prefixes and single keys at which a page of prefix sizes ends. */
const PAGE_PARTS_MAX = 200;
/** A page of prefix sizes ends early once its prefixes and keys have this total length. */
const PAGE_NAME_BYTES_MAX = 128 * 1024;
/**
 * How many keys are sampled to find the large sub-prefixes. The samples are evenly spaced by cumulative
 * bytes. So every sub-prefix with more than 1/32 of the bytes contains a sample, and is found.
 */
const SAMPLE_COUNT = 32;
/** How many rows the measurement reads before it yields to other work. */
const ROWS_PER_STEP = 250;
/** Opening an iterator takes about as long as reading this many rows. */
const SEEK_COST_IN_ROWS = 10;

/**
 * Measures the parts of a key prefix, like `du` does for a directory. A part is a sub-prefix up to the next
 * slash, or a single key. Once the view has cached its key counts, the work doesn't depend on the number of
 * keys. A prefix may have millions of parts, so the result is paginated. The first page also includes all
 * large parts.
 *
 * @param from Where the page begins. Empty: the first page.
 */
export function* prefixSizes(view: CountedView, prefix: Uint8Array, from: Uint8Array): Steps<PrefixSizes> {
  const prefixEnd = afterPrefix(prefix);
  const total = yield* measurePrefix(view, prefix);
  const parts: PartSize[] = [];
  let listedNameBytes = 0;
  /**
   * Measures the sub-prefix or single key that contains `key`, and adds it to the result if it has at least
   * `bytesMin`.
   *
   * @returns The first possible key after that sub-prefix or key.
   */
  function* addPart(key: Uint8Array, bytesMin = 0): Steps<Uint8Array | undefined> {
    const part = yield* measurePartContaining(view, key, prefix);
    if (part.bytes >= bytesMin) {
      parts.push(part);
      listedNameBytes += part.name.length;
    }
    return part.isPrefix ? afterPrefix(part.name) : successorOf(key);
  }

  let nextKey = firstKey(view, compareBytes(from, prefix) > 0 ? from : prefix, prefixEnd);
  while (nextKey !== undefined && parts.length < PAGE_PARTS_MAX && listedNameBytes < PAGE_NAME_BYTES_MAX) {
    const keyAfterPart = yield* addPart(nextKey);
    nextKey = keyAfterPart && firstKey(view, keyAfterPart, prefixEnd);
  }

  let firstUnlistedKey = from.length === 0 ? nextKey : undefined;
  for (
    let samplePosition = 0.5;
    samplePosition < SAMPLE_COUNT &&
    firstUnlistedKey !== undefined &&
    listedNameBytes < 2 * PAGE_NAME_BYTES_MAX;
    samplePosition += 1
  ) {
    const key = view.keyAtByte(prefix, prefixEnd, (total.bytes * samplePosition) / SAMPLE_COUNT);
    if (key !== undefined && compareBytes(key, firstUnlistedKey) >= 0)
      firstUnlistedKey = yield* addPart(key, total.bytes / SAMPLE_COUNT);
    yield ROWS_PER_STEP;
  }
  return { total, parts, next: nextKey };
}

function* measurePartContaining(view: CountedView, key: Uint8Array, prefix: Uint8Array): Steps<PartSize> {
  // A leading slash, as in "/registry/pods", doesn't count as a separator.
  const slashIndex = key.indexOf(SLASH, Math.max(prefix.length, 1));
  if (slashIndex !== -1) return yield* measurePrefix(view, key.subarray(0, slashIndex + 1));
  const bytes = liveKeyValueBytes(key, view.get("latest", key));
  yield SEEK_COST_IN_ROWS;
  return { name: key, isPrefix: false, keys: 1, bytes };
}

function* measurePrefix(view: CountedView, prefix: Uint8Array): Steps<PartSize> {
  const end = afterPrefix(prefix);
  let keyCount = 0;
  let bytes = 0;
  for (let from: Uint8Array | undefined = prefix; from !== undefined;) {
    while (view.countAround(from, ROWS_PER_STEP) || (end && view.countAround(end, ROWS_PER_STEP)))
      yield ROWS_PER_STEP;
    const size = view.measure(from, end, ROWS_PER_STEP);
    keyCount += size.count;
    bytes += size.bytes;
    from = size.next;
    yield SEEK_COST_IN_ROWS + size.read;
  }
  return { name: prefix, isPrefix: true, keys: keyCount, bytes };
}

function firstKey(view: CountedView, from: Uint8Array, to: Uint8Array | undefined): Uint8Array | undefined {
  using rows = view.scan("latest", from, to, { keysOnly: true, expect: 1 });
  const row = rows.next();
  return row && copyBytes(row.key);
}
