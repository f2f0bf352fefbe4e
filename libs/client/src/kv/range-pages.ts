import { successorOf } from "@quorate/base";
import type { Bytes } from "../values/bytes";
import { QuotaError } from "../calls/quota-error";
import { QuorateError } from "../errors";
import { prefix, toKeyRange, looksLikePrefixError, type KeyRange } from "../values/key-range";
import type { KeyValue } from "../values/key-value";
import type { CallOptions } from "../calls/pending-call";
import { READ_ADVICE, type RangeOptions } from "./requests";
import type { RangeResult } from "../values/results";
import { adviceFor, POSITIVE_INTEGER, BOOLEAN, REVISION, type OptionsOf } from "../calls/options";

export const LIST_OPTIONS = {
  /** Reads the state at this revision. Default: the current one, the same for all pages. */
  revision: REVISION,
  /** Returns only the keys, without their values. */
  keysOnly: BOOLEAN,
  /** The maximum number of keys per page. Default: as many as fill about 1 MiB, up to 1000. */
  pageKeys: POSITIVE_INTEGER,
};
export type ListOptions = OptionsOf<typeof LIST_OPTIONS>;

/** Hints for the error message when `list` is given an option that it doesn't have. */
export const LIST_ADVICE = {
  ...READ_ADVICE,
  ...adviceFor(["order", "sortBy", "countOnly", "serializable"], "Call range, which has it."),
  limit: "Leave the loop, or call range.",
};

export type RangeCall = (range: KeyRange, options: RangeOptions & CallOptions) => Promise<RangeResult>;

/** The size of the first page. It is small, because the size of the values isn't known yet. */
const FIRST_PAGE_KEYS = 32;
const PAGE_KEYS_MAX = 1000;
const TARGET_PAGE_BYTES = 1024 * 1024;

/**
 * Reads a range in pages, all at one revision. By default this is the revision of the first page, which is a
 * linearizable read. So the pages include every write that was acknowledged before. The next page is read
 * when the caller asks for it.
 *
 * @returns Pages that all have the same `revision`. To miss no change, watch from the following revision.
 * @throws {QuorateError} OUT_OF_RANGE: the revision was compacted before the last page. Start again.
 */
export async function* rangePages(
  range: Bytes | KeyRange,
  { pageKeys, revision = 0, ...options }: ListOptions & CallOptions,
  readRange: RangeCall,
): AsyncGenerator<RangeResult, undefined> {
  let remainingRange = toKeyRange(range);
  let limit = pageKeys ?? FIRST_PAGE_KEYS;
  for (let readRevision = revision; ;) {
    let page: RangeResult;
    try {
      page = await readRange(remainingRange, { ...options, limit, revision: readRevision });
    } catch (error) {
      const isTooLarge = error instanceof QuorateError && error.code === "RESOURCE_EXHAUSTED" && limit > 1;
      if (!isTooLarge || error instanceof QuotaError) throw error;
      limit = Math.ceil(limit / 8);
      continue;
    }
    if (readRevision === 0) readRevision = page.revision;
    yield { ...page, revision: readRevision };
    const lastKeyValue = page.keyValues.at(-1);
    if (!page.more || lastKeyValue === undefined) return;
    remainingRange = { ...remainingRange, start: successorOf(lastKeyValue.key) };
    limit = pageKeys ?? estimatePageKeys(page.keyValues);
  }
}

/**
 * Catches the mistake of passing a prefix where a key is expected. Call it after a read of `key` has found
 * nothing.
 *
 * @throws {QuorateError} INVALID_ARGUMENT: `key` is the prefix of some existing keys.
 */
export async function rejectIfPrefix(
  key: string,
  { revision, timeoutMs, signal }: ListOptions & CallOptions,
  readRange: RangeCall,
): Promise<void> {
  const options = { revision, timeoutMs, signal, limit: 1, keysOnly: true };
  // Ignore errors, because the user may be allowed to read only the exact key.
  const result = await readRange(prefix(key), options).catch(() => undefined);
  if (result !== undefined && result.count > 0) throw looksLikePrefixError(key);
}

/** Returns how many keys of this average size fill a page. */
function estimatePageKeys(keyValues: readonly KeyValue[]): number {
  const bytes = keyValues.reduce((sum, { key, value }) => sum + key.length + value.length, 1);
  return Math.max(1, Math.min(PAGE_KEYS_MAX, Math.floor((TARGET_PAGE_BYTES * keyValues.length) / bytes)));
}
