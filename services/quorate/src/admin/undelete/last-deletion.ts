/** Finds the keys that the most recent deletion removed, and reads the values that these keys had before. */
import { binaryString, pushAll, successorOf } from "@quorate/base";
import {
  between,
  type DeletedKey,
  type DeletedKeys,
  type KeyRange,
  type QuorateClient,
} from "@quorate/client";
import { CALL_TIMEOUT_MS, withRetries } from "../../connection/retries";
import { periodText } from "../../output/revision-times";
import { CommandError } from "../../terminal/command-error";
import type { KeyPage } from "../past/backup-pages";
import { currentHeader, isRevisionReadable, versionAt } from "../past/cluster-reads";
import type { PastKeys } from "../past/past-keys";
import { DELETION_SEARCH_OPTIONS } from "./read-plan";
import { keyCountText } from "./undo-step";

type Client = Pick<QuorateClient, "get" | "range" | "pages" | "deletedKeys">;

/**
 * How many single-key reads run concurrently. The client library batches concurrent reads into one message.
 */
const CONCURRENT_READS = 200;
/**
 * How far the search for the most recent deletion looks back. The first attempt covers the last `revisions`
 * revisions. Each further attempt covers `factor` times as many.
 */
const SEARCH_WINDOW = { revisions: 1000, factor: 16 };

/**
 * Finds the deleted keys of a range, with the values that they had before the deletion.
 *
 * @param afterRevision Selects all deletions after this revision. By default only the most recent deletion is
 *   selected, even if its keys exist again, so that repeating the command doesn't undo an earlier deletion.
 * @throws {CommandError} There is no such deletion.
 */
export async function findLastDeletion(
  range: KeyRange,
  afterRevision: number | undefined,
  client: Client,
): Promise<PastKeys> {
  const {
    keys,
    lastRevision,
    compactRevision,
    more: hasMoreDeletions,
    searchedAfter,
  } = await findDeletions(range, afterRevision, client);
  const cutoffRevision = afterRevision ?? Math.max(lastRevision - 1, 0);
  const warnings: string[] = [];
  if (compactRevision > 0)
    warnings.push(
      `What was deleted up to revision ${compactRevision} is unknown: the history was compacted.`,
      "--from looks in the backups, or in a snapshot.",
    );
  if (lastRevision <= cutoffRevision) {
    const hint =
      range.end === undefined
        ? " Only this one key was looked for. Add --prefix for all keys that begin with it."
        : "";
    throw new CommandError([
      `No such key was deleted${afterRevision ? ` after revision ${afterRevision}` : ""}.${hint}`,
      ...warnings,
    ]);
  }
  const selectedDeletions = keys.filter(({ revision }) => revision > cutoffRevision);
  const earlierDeletionRevision = keys.find(({ revision }) => revision <= cutoffRevision)?.revision;
  if (earlierDeletionRevision !== undefined)
    warnings.unshift(
      `Others were deleted earlier, the last one at revision ${earlierDeletionRevision}. --rev ${earlierDeletionRevision - 1} adds it.`,
    );
  else if (afterRevision === undefined && searchedAfter > 0 && compactRevision === 0)
    warnings.unshift(
      `Deletions up to revision ${searchedAfter} were not looked for. An earlier --rev adds them.`,
    );
  const deletionPeriodText = periodText(selectedDeletions);
  if (deletionPeriodText !== undefined) warnings.unshift(`Deleted ${deletionPeriodText}.`);
  const missingKeyMessages: string[] = [];
  if (hasMoreDeletions && earlierDeletionRevision === undefined)
    missingKeyMessages.push(
      "More keys were deleted than one call can bring back. Repeat it with a longer prefix for the rest.",
    );
  if (afterRevision !== undefined && afterRevision < compactRevision)
    missingKeyMessages.push(
      `The deletions between the revisions ${afterRevision} and ${compactRevision} are compacted.`,
    );
  async function* readKeyPages(): AsyncGenerator<KeyPage> {
    let compactedCount = selectedDeletions.length;
    yield { revision: cutoffRevision, keyValues: [] };
    for await (const keyValues of readValuesBeforeDeletion(selectedDeletions, client)) {
      compactedCount -= keyValues.length;
      yield { revision: cutoffRevision, keyValues };
    }
    if (compactedCount > 0)
      missingKeyMessages.push(
        `${keyCountText(compactedCount)} can't come back, because the values were compacted. A backup may have them.`,
      );
  }
  const deletions = new Map(selectedDeletions.map((deleted) => [binaryString(deleted.key), deleted]));
  return { source: "history", pages: readKeyPages(), warnings, gaps: missingKeyMessages, deletions };
}

/**
 * Searches the history backwards in growing windows of revisions, and stops at the first window that contains
 * a deletion. Each search is expensive, because the store reads the changes of all keys.
 */
async function findDeletions(
  range: KeyRange,
  afterRevision: number | undefined,
  client: Client,
): Promise<DeletedKeys & { readonly searchedAfter: number }> {
  const { revision } = await currentHeader({ range }, client);
  for (let windowRevisions = SEARCH_WINDOW.revisions; ; windowRevisions *= SEARCH_WINDOW.factor) {
    const searchStartRevision =
      afterRevision ?? (2 * windowRevisions > revision ? 0 : revision - windowRevisions);
    const result = await client.deletedKeys(range, {
      ...DELETION_SEARCH_OPTIONS,
      times: true,
      after: searchStartRevision,
    });
    const isLastWindow =
      afterRevision !== undefined || searchStartRevision === 0 || result.compactRevision > 0;
    if (isLastWindow || result.lastRevision > 0) return { ...result, searchedAfter: searchStartRevision };
  }
}

/**
 * Yields the values that the keys had before their deletion. Values that have been compacted are left out.
 */
async function* readValuesBeforeDeletion(
  selectedDeletions: readonly DeletedKey[],
  client: Client,
): AsyncGenerator<KeyPage["keyValues"]> {
  const keysToReadSingly: DeletedKey[] = [];
  for (const [deletionRevision, keysDeletedTogether] of Map.groupBy(
    selectedDeletions,
    (deleted) => deleted.revision,
  )) {
    const revision = deletionRevision - 1;
    const range = await findCoveringRange(keysDeletedTogether, revision, client);
    if (range === undefined) {
      pushAll(keysToReadSingly, keysDeletedTogether);
      continue;
    }
    const deletedKeys = new Set(keysDeletedTogether.map(({ key }) => binaryString(key)));
    for await (const { keyValues } of client.pages(range, { revision, timeoutMs: CALL_TIMEOUT_MS }))
      yield keyValues.filter(({ key }) => deletedKeys.has(binaryString(key)));
  }
  for (let offset = 0; offset < keysToReadSingly.length; offset += CONCURRENT_READS) {
    const reads = keysToReadSingly
      .slice(offset, offset + CONCURRENT_READS)
      .map(({ key, revision }) => versionAt(key, revision - 1, client));
    yield (await Promise.all(reads)).flatMap((keyValue) => keyValue ?? []);
  }
}

/**
 * Returns one range that covers all the given keys, because a range read costs half as much as reading each
 * key separately. Returns `undefined` if there are few keys, or if most keys in that range at `revision` are
 * unrelated.
 *
 * @param keys The deleted keys, sorted by key.
 */
async function findCoveringRange(
  keys: readonly DeletedKey[],
  revision: number,
  client: Client,
): Promise<KeyRange | undefined> {
  const range = between(keys[0]!.key, successorOf(keys.at(-1)!.key));
  if (keys.length < CONCURRENT_READS || !(await isRevisionReadable(revision, { range }, client)))
    return undefined;
  const { count } = await withRetries((options) =>
    client.range(range, { ...options, revision, countOnly: true }),
  );
  return count <= 2 * keys.length ? range : undefined;
}
