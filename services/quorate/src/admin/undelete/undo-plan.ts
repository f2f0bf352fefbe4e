import { binaryString, equalBytes } from "@quorate/base";
import type { KeyValue, QuorateClient } from "@quorate/client";
import { CALL_TIMEOUT_MS, withRetries } from "../../connection/retries";
import { CommandError } from "../../terminal/command-error";
import type { KeyPage } from "./backup-pages";
import { currentHeader, isReadable, type KeySelection } from "./past-keys";
import { endedLeases, needsLease } from "./undelete-writes";

/** "changed": it has changed after the plan. "leased": its lease has ended, or it is a place in a lock. Both are left alone. */
export type UndoAction = "create" | "overwrite" | "changed" | "leased";

export interface UndoStep {
  readonly action: UndoAction;
  readonly past: KeyValue;
  /** The revision of the key's last change, which it must still have when it is written; 0: it doesn't exist. */
  readonly modRevision: number;
}

export interface UndoPlan {
  /** The revision to which the keys go back. */
  readonly pastRevision: number;
  /** No key that has changed after this revision is written. */
  readonly plannedAt: number;
  /** For the keys that differ, in key order. */
  readonly steps: readonly UndoStep[];
  /** The number of keys that are as they were. */
  readonly unchanged: number;
  /** The number of keys that exist now and didn't then. An undo deletes nothing. */
  readonly newer: number;
  /** True if an earlier plan's revision is compacted, so that nothing tells which keys were deleted after it. */
  readonly missesDeletions: boolean;
  /** True if the keys come from backups with another cluster id. */
  readonly isOfOtherCluster: boolean;
}

/** The values are in memory until they are written. */
export const UNDO_LIMITS = { keys: 100_000, bytes: 512 * 1024 * 1024 };
export const HISTORY_READ_MS = 300_000;

type Client = Pick<QuorateClient, "get" | "range" | "pages" | "timeToLive" | "deletedKeys">;

/**
 * Decides what happens to one key; `undefined` if it is as it was.
 *
 * @param wasDeletedLater True if the key was deleted after the plan, also if it was missing at the plan and written in between.
 */
export function actionFor(
  past: KeyValue,
  current: KeyValue | undefined,
  { plannedAt, wasDeletedLater }: { readonly plannedAt: number; readonly wasDeletedLater: boolean },
): UndoAction | undefined {
  if (current !== undefined && isAsBefore(current, past)) return undefined;
  if (current === undefined ? wasDeletedLater : current.modRevision > plannedAt) return "changed";
  // Its owner has given the place up. If it came back, it would block the others.
  if (past.lease !== 0n && needsLease(past)) return "leased";
  return current === undefined ? "create" : "overwrite";
}

export function isAsBefore(current: KeyValue, past: KeyValue): boolean {
  return current.lease === past.lease && equalBytes(current.value, past.value);
}

/**
 * Compares the keys of the past with the cluster's.
 *
 * @param earlierPlanAt The revision of a plan that the user has seen. Default: the current one.
 * @throws {CommandError} Too many keys differ.
 */
export async function planUndo(
  pages: AsyncIterable<KeyPage>,
  selection: KeySelection,
  earlierPlanAt: number | undefined,
  client: Client,
): Promise<UndoPlan> {
  const steps: UndoStep[] = [];
  let [pastRevision, now, unchanged, existing, bytes] = [0, 0, 0, 0, 0];
  let deletedLater: ReadonlySet<string> | undefined;
  let pastClusterId: bigint | undefined;
  const read = (key: Uint8Array, revision: number) =>
    withRetries((options) => client.get(key, { ...options, revision }));
  for await (const page of pages) {
    [pastRevision, pastClusterId] = [page.revision, page.clusterId];
    // Only now, because the first page of a backup may take so long that this revision would be compacted.
    if (now === 0) {
      now = (await currentHeader(selection, client)).revision;
      if ((earlierPlanAt ?? 0) > now)
        throw new CommandError(
          "That plan was made for another cluster, or before a restore. Leave --plan out.",
        );
      if (earlierPlanAt !== undefined) deletedLater = await deletedAfter(earlierPlanAt, selection, client);
    }
    const plannedAt = earlierPlanAt ?? now;
    const compared = page.keyValues.map(async (past) => {
      const current = await read(past.key, now);
      const wasDeletedLater = deletedLater?.has(binaryString(past.key)) === true;
      return {
        past,
        modRevision: current?.modRevision ?? 0,
        action: actionFor(past, current, { plannedAt, wasDeletedLater }),
      };
    });
    for (const { past, modRevision, action } of await Promise.all(compared)) {
      if (modRevision > 0) existing += 1;
      if (action === undefined) unchanged += 1;
      else {
        steps.push({ action, past, modRevision });
        bytes += past.value.length;
      }
    }
    if (steps.length > UNDO_LIMITS.keys || bytes > UNDO_LIMITS.bytes)
      throw new CommandError(
        "More than 100,000 keys or 512 MiB differ. Nothing was changed. Put them back in parts, with longer prefixes.",
      );
  }
  const newer = (await countKeys(selection, now, client)) - existing;
  return {
    pastRevision,
    plannedAt: earlierPlanAt ?? now,
    steps: await withoutEndedLeases(steps, client),
    unchanged,
    newer,
    missesDeletions: earlierPlanAt !== undefined && deletedLater === undefined,
    isOfOtherCluster:
      pastClusterId !== undefined && pastClusterId !== (await currentHeader(selection, client)).clusterId,
  };
}

/** Returns the keys as binary strings; `undefined` if the history can't tell all of them. */
async function deletedAfter(
  revision: number,
  selection: KeySelection,
  client: Client,
): Promise<ReadonlySet<string> | undefined> {
  if (!(await isReadable(revision, selection, client))) return undefined;
  const options = { limit: UNDO_LIMITS.keys, timeoutMs: HISTORY_READ_MS };
  const { keys, more, compactRevision } = await client.deletedKeys(selection.range, options);
  const later = keys.filter((key) => key.revision > revision);
  const isIncomplete = compactRevision > revision || (more && later.length === keys.length);
  return isIncomplete ? undefined : new Set(later.map(({ key }) => binaryString(key)));
}

export function isWrite({ action }: UndoStep): boolean {
  return action === "create" || action === "overwrite";
}

export async function withoutEndedLeases(
  steps: readonly UndoStep[],
  client: Pick<Client, "timeToLive">,
): Promise<UndoStep[]> {
  const ended = await endedLeases(
    steps.filter(isWrite).map(({ past }) => past),
    client,
  );
  return steps.map((step) =>
    isWrite(step) && ended.has(step.past.lease) ? { ...step, action: "leased" } : step,
  );
}

async function countKeys({ range, has }: KeySelection, revision: number, client: Client): Promise<number> {
  const options = { revision, timeoutMs: CALL_TIMEOUT_MS };
  if (has === undefined) return (await client.range(range, { ...options, countOnly: true })).count;
  let count = 0;
  for await (const { keyValues } of client.pages(range, { ...options, keysOnly: true }))
    count += keyValues.filter(({ key }) => has(key)).length;
  return count;
}
