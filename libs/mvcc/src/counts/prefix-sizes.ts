import { afterPrefix, compareBytes, copyBytes, successorOf } from "@quorate/base";
import type { CountedView } from "./counted-view";
import { liveKeyValueBytes } from "../rows/latest-row";

/** A prefix or a single key, with the bytes of its keys and current values. */
export interface PartSize {
  readonly name: Uint8Array;
  readonly isPrefix: boolean;
  readonly keys: number;
  readonly bytes: number;
}

export interface PrefixSizes {
  readonly total: PartSize;
  /** In key order. */
  readonly parts: readonly PartSize[];
  /** The key at which the next page begins. */
  readonly next: Uint8Array | undefined;
}

/** Work in steps. Each step yields about how many rows it has read. The store may change between steps. */
export type Steps<Result> = Generator<number, Result, void>;

const SLASH = 0x2f;
const PAGE_PARTS_MAX = 200;
/** A page ends early if its names are this long together. */
const PAGE_BYTES_MAX = 128 * 1024;
/**
 * How many keys are sampled, at equal distances in bytes. A part that is larger than this distance contains a
 * sample, so no large part is missed.
 */
const SAMPLES = 32;
const STEP_ROWS = 250;
/** Opening an iterator takes about as long as reading this many rows. */
const SEEK_ROWS = 10;

/**
 * Divides a prefix at the next slash, and measures its parts. Once the view has counted its keys, the work
 * doesn't depend on their number. A prefix may have millions of parts, so they come in pages. The first page
 * also has all large parts.
 *
 * @param from Where the page begins. Empty: the first page.
 */
export function* prefixSizes(view: CountedView, prefix: Uint8Array, from: Uint8Array): Steps<PrefixSizes> {
  const end = afterPrefix(prefix);
  const total = yield* measure(view, prefix);
  const parts: PartSize[] = [];
  let nameBytes = 0;
  /**
   * Measures the part that contains `key`, and adds it if it is large enough.
   *
   * @returns The key after the part.
   */
  function* add(key: Uint8Array, bytesMin = 0): Steps<Uint8Array | undefined> {
    const part = yield* measurePartContaining(view, key, prefix);
    if (part.bytes >= bytesMin) {
      parts.push(part);
      nameBytes += part.name.length;
    }
    return part.isPrefix ? afterPrefix(part.name) : successorOf(key);
  }

  let next = firstKey(view, compareBytes(from, prefix) > 0 ? from : prefix, end);
  while (next !== undefined && parts.length < PAGE_PARTS_MAX && nameBytes < PAGE_BYTES_MAX) {
    const afterPart = yield* add(next);
    next = afterPart && firstKey(view, afterPart, end);
  }

  let firstUnlistedKey = from.length === 0 ? next : undefined;
  for (
    let samplePosition = 0.5;
    samplePosition < SAMPLES && firstUnlistedKey !== undefined && nameBytes < 2 * PAGE_BYTES_MAX;
    samplePosition += 1
  ) {
    const key = view.keyAtByte(prefix, end, (total.bytes * samplePosition) / SAMPLES);
    if (key !== undefined && compareBytes(key, firstUnlistedKey) >= 0)
      firstUnlistedKey = yield* add(key, total.bytes / SAMPLES);
    yield STEP_ROWS;
  }
  return { total, parts, next };
}

function* measurePartContaining(view: CountedView, key: Uint8Array, prefix: Uint8Array): Steps<PartSize> {
  // The slash at the beginning of "/registry/pods" divides nothing.
  const slash = key.indexOf(SLASH, Math.max(prefix.length, 1));
  if (slash !== -1) return yield* measure(view, key.subarray(0, slash + 1));
  const bytes = liveKeyValueBytes(key, view.get("latest", key));
  yield SEEK_ROWS;
  return { name: key, isPrefix: false, keys: 1, bytes };
}

function* measure(view: CountedView, name: Uint8Array): Steps<PartSize> {
  const end = afterPrefix(name);
  let keys = 0;
  let bytes = 0;
  for (let from: Uint8Array | undefined = name; from !== undefined;) {
    while (view.countAround(from, STEP_ROWS) || (end && view.countAround(end, STEP_ROWS))) yield STEP_ROWS;
    const size = view.measure(from, end, STEP_ROWS);
    keys += size.count;
    bytes += size.bytes;
    from = size.next;
    yield SEEK_ROWS + size.read;
  }
  return { name, isPrefix: true, keys, bytes };
}

function firstKey(view: CountedView, from: Uint8Array, to: Uint8Array | undefined): Uint8Array | undefined {
  using rows = view.scan("latest", from, to, { keysOnly: true, expect: 1 });
  const row = rows.next();
  return row && copyBytes(row.key);
}
