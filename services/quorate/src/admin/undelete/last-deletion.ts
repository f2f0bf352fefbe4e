/** Selects the keys of the last deletion, and reads the values that they had. */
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
import { currentHeader, isReadable, versionAt } from "../past/cluster-reads";
import type { PastKeys } from "../past/past-keys";
import { DELETIONS_READ } from "./read-plan";
import { keysText } from "./undo-step";

type Client = Pick<QuorateClient, "get" | "range" | "pages" | "deletedKeys">;

/** The client library sends concurrent reads in one message. */
const READS_AT_ONCE = 200;
/** The search for the last deletion begins with so many revisions, and widens by this factor. */
const SEARCH = { revisions: 1000, factor: 16 };

/**
 * @param given All deletions after this revision count. Default: only the last one. If its keys are back, a repeated call must not take an earlier one.
 * @throws {CommandError} There is no such deletion.
 */
export async function lastDeletion(
  range: KeyRange,
  given: number | undefined,
  client: Client,
): Promise<PastKeys> {
  const { keys, lastRevision, compactRevision, more, searchedAfter } = await findDeletions(
    range,
    given,
    client,
  );
  const after = given ?? Math.max(lastRevision - 1, 0);
  const notes: string[] = [];
  if (compactRevision > 0)
    notes.push(
      `What was deleted up to revision ${compactRevision} is unknown: the history was compacted.`,
      "--from looks in the backups, or in a snapshot.",
    );
  if (lastRevision <= after) {
    const hint =
      range.end === undefined
        ? " Only this one key was looked for. Add --prefix for all keys that begin with it."
        : "";
    throw new CommandError([
      `No such key was deleted${given ? ` after revision ${given}` : ""}.${hint}`,
      ...notes,
    ]);
  }
  const chosen = keys.filter(({ revision }) => revision > after);
  const earlier = keys.find(({ revision }) => revision <= after)?.revision;
  if (earlier !== undefined)
    notes.unshift(
      `Others were deleted earlier, the last one at revision ${earlier}. --rev ${earlier - 1} adds it.`,
    );
  else if (given === undefined && searchedAfter > 0 && compactRevision === 0)
    notes.unshift(
      `Deletions up to revision ${searchedAfter} were not looked for. An earlier --rev adds them.`,
    );
  const period = periodText(chosen);
  if (period !== undefined) notes.unshift(`Deleted ${period}.`);
  const gaps: string[] = [];
  if (more && earlier === undefined)
    gaps.push(
      "More keys were deleted than one call can bring back. Repeat it with a longer prefix for the rest.",
    );
  if (given !== undefined && given < compactRevision)
    gaps.push(`The deletions between the revisions ${given} and ${compactRevision} are compacted.`);
  async function* pages(): AsyncGenerator<KeyPage> {
    let lost = chosen.length;
    yield { revision: after, keyValues: [] };
    for await (const keyValues of lastValues(chosen, client)) {
      lost -= keyValues.length;
      yield { revision: after, keyValues };
    }
    if (lost > 0)
      gaps.push(
        `${keysText(lost)} can't come back, because the values were compacted. A backup may have them.`,
      );
  }
  const deletions = new Map(chosen.map((one) => [binaryString(one.key), one]));
  return { source: "history", pages: pages(), notes, gaps, deletions };
}

/** Reads no more of the history than it must, because the store reads the changes of all keys for that. */
async function findDeletions(
  range: KeyRange,
  given: number | undefined,
  client: Client,
): Promise<DeletedKeys & { readonly searchedAfter: number }> {
  const { revision } = await currentHeader({ range }, client);
  for (let span = SEARCH.revisions; ; span *= SEARCH.factor) {
    const after = given ?? (2 * span > revision ? 0 : revision - span);
    const found = await client.deletedKeys(range, { ...DELETIONS_READ, times: true, after });
    const isLast = given !== undefined || after === 0 || found.compactRevision > 0;
    if (isLast || found.lastRevision > 0) return { ...found, searchedAfter: after };
  }
}

/** Leaves out the values that are compacted. */
async function* lastValues(
  chosen: readonly DeletedKey[],
  client: Client,
): AsyncGenerator<KeyPage["keyValues"]> {
  const scattered: DeletedKey[] = [];
  for (const [deletedAt, together] of Map.groupBy(chosen, (one) => one.revision)) {
    const revision = deletedAt - 1;
    const range = await rangeAround(together, revision, client);
    if (range === undefined) {
      pushAll(scattered, together);
      continue;
    }
    const wanted = new Set(together.map(({ key }) => binaryString(key)));
    for await (const { keyValues } of client.pages(range, { revision, timeoutMs: CALL_TIMEOUT_MS }))
      yield keyValues.filter(({ key }) => wanted.has(binaryString(key)));
  }
  for (let at = 0; at < scattered.length; at += READS_AT_ONCE) {
    const reads = scattered
      .slice(at, at + READS_AT_ONCE)
      .map(({ key, revision }) => versionAt(key, revision - 1, client));
    yield (await Promise.all(reads)).flatMap((found) => found ?? []);
  }
}

/**
 * Returns the range around many keys, unless most of its keys were others at that revision. A list costs half as much as single reads.
 *
 * @param keys In key order.
 */
async function rangeAround(
  keys: readonly DeletedKey[],
  revision: number,
  client: Client,
): Promise<KeyRange | undefined> {
  const range = between(keys[0]!.key, successorOf(keys.at(-1)!.key));
  if (keys.length < READS_AT_ONCE || !(await isReadable(revision, { range }, client))) return undefined;
  const { count } = await withRetries((options) =>
    client.range(range, { ...options, revision, countOnly: true }),
  );
  return count <= 2 * keys.length ? range : undefined;
}
