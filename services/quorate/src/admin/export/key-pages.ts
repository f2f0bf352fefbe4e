import {
  QuorateError,
  QuotaError,
  type KeyRange,
  type KeyValue,
  type QuorateClient,
  type RangeResult,
} from "@quorate/client";
import { successorOf } from "@quorate/base";
import { CommandError } from "../../terminal/command-error";
import { withRetries } from "../../connection/retries";

export interface KeyPage {
  /** The revision at which the keys are read. All pages have the same revision. */
  readonly revision: number;
  readonly clusterId: bigint;
  /** Number of remaining keys, including this page. */
  readonly remainingKeys: number;
  readonly keyValues: readonly KeyValue[];
}

const PAGE_KEYS_MAX = 1000;
/**
 * The number of keys in the first page. The number is small, because the size of the values is not known yet.
 */
const FIRST_PAGE_KEYS = 32;
const TARGET_PAGE_BYTES = 2 * 1024 * 1024;

/**
 * Reads the keys of a range at one revision, in pages of about 2 MiB.
 *
 * @param revision 0: the newest.
 * @throws {CommandError} The revision has been compacted, or doesn't exist yet.
 */
export async function* keyPages(
  client: Pick<QuorateClient, "range">,
  range: KeyRange,
  revision: number,
): AsyncGenerator<KeyPage> {
  let remainingRange = range;
  let readRevision = revision;
  let pageKeyLimit = FIRST_PAGE_KEYS;
  let hasSentFirstRequest = false;
  for (;;) {
    // The first request isn't retried, so that the user learns at once if the cluster can't be reached.
    const page = hasSentFirstRequest
      ? await withRetries((options) =>
          fetchPage(client, remainingRange, { ...options, revision: readRevision, limit: pageKeyLimit }),
        )
      : await fetchPage(client, remainingRange, { revision: readRevision, limit: pageKeyLimit });
    hasSentFirstRequest = true;
    if (page === undefined) {
      pageKeyLimit = Math.ceil(pageKeyLimit / 8);
      continue;
    }
    const { header, keyValues, count: remainingKeys } = page;
    if (readRevision === 0) readRevision = page.revision;
    yield { revision: readRevision, clusterId: header.clusterId, remainingKeys, keyValues };
    const lastKeyValue = keyValues.at(-1);
    if (!page.more || lastKeyValue === undefined || remainingRange.end === undefined) return;
    remainingRange = { start: successorOf(lastKeyValue.key), end: remainingRange.end };
    pageKeyLimit = nextPageLimit(keyValues);
  }
}

function nextPageLimit(keyValues: readonly KeyValue[]): number {
  const pageBytes = keyValues.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
  return Math.max(
    1,
    Math.min(PAGE_KEYS_MAX, Math.floor((TARGET_PAGE_BYTES * keyValues.length) / (pageBytes + 1))),
  );
}

/**
 * Reads one page. Returns `undefined` if the response would be too large, so that the caller can lower the
 * limit.
 */
async function fetchPage(
  client: Pick<QuorateClient, "range">,
  range: KeyRange,
  options: { readonly revision: number; readonly limit: number; readonly timeoutMs?: number | undefined },
): Promise<RangeResult | undefined> {
  try {
    return await client.range(range, options);
  } catch (error) {
    if (!(error instanceof QuorateError) || error instanceof QuotaError) throw error;
    if (error.code === "RESOURCE_EXHAUSTED" && options.limit > 1) return undefined;
    if (error.code !== "OUT_OF_RANGE") throw error;
    const reason =
      error.failure === "compacted"
        ? "has been compacted. Start again, and pause compaction during the export."
        : "does not exist yet. Leave out --rev for the newest one.";
    throw new CommandError(`Revision ${options.revision} ${reason}`);
  }
}
