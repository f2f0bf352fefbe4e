/** Compares the keys of the past with the cluster's. */
import { binaryString, minOf } from "@quorate/base";
import { QuorateError, type KeyValue, type QuorateClient } from "@quorate/client";
import { CALL_TIMEOUT_MS, forEachConcurrently, withRetries } from "../../connection/retries";
import { CommandError } from "../../terminal/command-error";
import { objectKeyOf, ownersOf } from "./kubernetes-objects";
import { ownerKeysOf, withoutOrphans } from "./orphans";
import { currentHeader, isReadable, type KeySelection, type PastKeys } from "./past-keys";
import { endedLeases } from "./undelete-writes";
import {
  actionFor,
  isAsBefore,
  isCreatedAnew,
  isHarmful,
  isUnchangedUntil,
  isWrite,
  type UndoStep,
} from "./undo-step";
import type { ValueSpool } from "./value-spool";

export interface UndoRequest {
  readonly selection: KeySelection;
  /** The API server's prefix, if the user has chosen a namespace. */
  readonly kubernetesPrefix: string | undefined;
  /** The objects under these prefixes are overwritten even if they were created anew. */
  readonly replaced: readonly string[];
  /** The revision of a plan that the user has seen. */
  readonly earlierPlanAt: number | undefined;
  /** True if the plan is carried out without a dry run, so that nobody has accepted an inexact time. */
  readonly isUnseen: boolean;
}

export interface UndoPlan {
  /** The revision to which the keys go back. */
  readonly pastRevision: number;
  /** True if later revisions may also be from before the given time. */
  readonly isInexact: boolean;
  /** No key that has changed after this revision is written. */
  readonly plannedAt: number;
  /** The revision before the first write of this undo, also of an attempt that was interrupted. */
  readonly revisionBefore: number;
  /** For the keys that differ, in key order. */
  readonly steps: readonly UndoStep[];
  /** The number of keys that are as they were. */
  readonly unchanged: number;
  /** The number of keys that exist now and didn't then. An undo deletes nothing. */
  readonly newer: number;
  /** True if an earlier plan's revision is compacted, so that nothing tells which keys were deleted after it. */
  readonly missesDeletions: boolean;
  /** The keys that an interrupted attempt at the same plan has written. */
  readonly resumed: readonly UndoStep[];
}

/** The keys are in memory until they are written, and their values in a {@link ValueSpool}. */
export const UNDO_LIMITS = { keys: 100_000, bytes: 512 * 1024 * 1024 };
export const HISTORY_READ_MS = 300_000;

type Client = Pick<QuorateClient, "get" | "range" | "pages" | "timeToLive" | "deletedKeys">;

/** @throws {CommandError} Too many keys differ. */
export async function planUndo(
  past: PastKeys,
  request: UndoRequest,
  client: Client,
  spool: ValueSpool,
): Promise<UndoPlan> {
  const { selection, earlierPlanAt } = request;
  const steps: UndoStep[] = [];
  let [pastRevision, latest, now, unchanged, existing, bytes] = [0, 0, 0, 0, 0, 0];
  const resumed: UndoStep[] = [];
  const restored = new Set<string>();
  let deletedLater: ReadonlySet<string> | undefined;
  for await (const page of past.pages) {
    // Only now, because the first page of a backup may take so long that this revision would be compacted.
    if (now === 0) {
      now = (await currentHeader(selection, client)).revision;
      if ((earlierPlanAt ?? 0) > now)
        throw new CommandError(
          "That plan was made for another cluster, or before a restore. Leave --plan out.",
        );
      if (earlierPlanAt !== undefined) deletedLater = await deletedAfter(earlierPlanAt, selection, client);
    }
    pastRevision = page.revision;
    // Whoever has seen the plan has accepted its revision.
    latest = earlierPlanAt === undefined || request.isUnseen ? (page.latestRevision ?? now) : pastRevision;
    const context = { ...request, now, deletedLater, doubtUntil: latest > pastRevision ? latest : undefined };
    for (const { step, current } of await Promise.all(
      page.keyValues.map((one) => compared(one, context, client)),
    )) {
      if (current !== undefined) existing += 1;
      if (step?.writtenAt !== undefined) resumed.push({ ...step, past: spool.keep(step.past) });
      if (step === undefined || step.writtenAt !== undefined) {
        unchanged += 1;
        if (current!.createRevision > pastRevision) restored.add(current!.keyText);
      } else {
        steps.push({ ...step, past: spool.keep(step.past) });
        bytes += step.past.value.length;
      }
    }
    if (steps.length > UNDO_LIMITS.keys || bytes > UNDO_LIMITS.bytes)
      throw new CommandError(
        "More than 100,000 keys or 512 MiB differ. Nothing was changed. Put them back in parts, with longer prefixes.",
      );
  }
  const newer = (await countKeys(selection, now, client)) - existing;
  const certain = await withProofs(await withoutEndedLeases(steps, client), past, latest);
  const allowed = certain.map((step): UndoStep =>
    request.isUnseen && step.isUncertain === true ? { ...step, action: "uncertain" } : step,
  );
  return {
    ...{ pastRevision, unchanged, newer, resumed },
    isInexact: latest > pastRevision,
    revisionBefore: minOf([now, ...resumed.map(({ writtenAt }) => writtenAt! - 1)]),
    plannedAt: earlierPlanAt ?? now,
    steps: withoutOrphans(allowed, await currentValues(ownerKeysOf(allowed), client), pastRevision, restored),
    missesDeletions: earlierPlanAt !== undefined && deletedLater === undefined,
  };
}

interface Comparison extends UndoRequest {
  readonly now: number;
  readonly deletedLater: ReadonlySet<string> | undefined;
  /** The revisions up to this one may be from before the given time. */
  readonly doubtUntil: number | undefined;
}

/** @returns No step if the key is as it was, and one with `writtenAt` if an interrupted attempt at the same plan has written it. */
async function compared(
  past: KeyValue,
  { now, deletedLater, doubtUntil, earlierPlanAt, kubernetesPrefix, replaced }: Comparison,
  client: Client,
): Promise<{ readonly step?: UndoStep; readonly current: KeyValue | undefined }> {
  const current = await withRetries((options) => client.get(past.key, { ...options, revision: now }));
  const plannedAt = earlierPlanAt ?? now;
  if (current !== undefined && isAsBefore(current, past) && current.modRevision <= plannedAt)
    return { current };
  const object = objectKeyOf(past, kubernetesPrefix);
  const known = { past, object, modRevision: current?.modRevision ?? 0 };
  const doneAt = (writtenAt: number) => ({
    current,
    step: { ...known, action: "create" as const, writtenAt },
  });
  if (current !== undefined && isAsBefore(current, past)) return doneAt(current.modRevision);
  let isAnew = current !== undefined && current.createRevision !== past.createRevision;
  if (isAnew && object !== undefined) {
    isAnew = isCreatedAnew(past, current!, await firstValueOf(current!, client));
    // It is back, and its controller has gone on from there.
    if (!isAnew && current!.createRevision > plannedAt) return doneAt(current!.createRevision);
  }
  const isChosen = replaced.some((start) => past.keyText.startsWith(start));
  const isGuarded = object !== undefined && !isChosen;
  const wasDeletedLater = deletedLater?.has(binaryString(past.key)) === true;
  let action = actionFor(past, current, { plannedAt, wasDeletedLater, isProtected: isGuarded && isAnew })!;
  if (action === "overwrite" && isGuarded && isHarmful(object, past, current!)) action = "harmful";
  const isUncertain =
    action === "overwrite" && doubtUntil !== undefined && !isUnchangedUntil(doubtUntil, past, current!);
  const liveOwners = object && current && ownersOf(object, current.value)?.map(({ uid }) => uid);
  return { current, step: { ...known, action, isAnew, isChosen, isUncertain, liveOwners } };
}

/** Returns a key as it was created; `undefined` if that is compacted. */
export async function firstValueOf(
  current: KeyValue,
  client: Pick<Client, "get">,
): Promise<KeyValue | undefined> {
  if (current.version === 1) return current;
  try {
    return await withRetries((options) =>
      client.get(current.key, { ...options, revision: current.createRevision }),
    );
  } catch (error) {
    if (error instanceof QuorateError && error.code === "OUT_OF_RANGE") return undefined;
    throw error;
  }
}

/** A key's value at the given time is certain if it was still the same at `latest`, the last revision that may be from before that time. */
async function withProofs(steps: UndoStep[], past: PastKeys, latest: number): Promise<UndoStep[]> {
  const open = steps.filter(({ isUncertain, modRevision }) => isUncertain === true && modRevision > latest);
  if (open.length === 0) return steps;
  const [byKey, proven] = [
    new Map(open.map((step) => [binaryString(step.past.key), step])),
    new Set<UndoStep>(),
  ];
  try {
    for await (const { keyValues } of await past.pagesAt(latest))
      for (const { key, modRevision } of keyValues) {
        const step = byKey.get(binaryString(key));
        if (step?.past.modRevision === modRevision) proven.add(step);
      }
  } catch (error) {
    if (!(error instanceof CommandError)) throw error; // neither the history nor a backup has that revision
  }
  return steps.map((step) => (proven.has(step) ? { ...step, isUncertain: false } : step));
}

/** A key that the user may not read is left out. */
async function currentValues(
  keys: readonly string[],
  client: Client,
): Promise<Map<string, KeyValue | undefined>> {
  const found = new Map<string, KeyValue | undefined>();
  await forEachConcurrently(keys, async (key) => {
    try {
      found.set(key, await withRetries((options) => client.get(key, options)));
    } catch (error) {
      if (!(error instanceof QuorateError) || error.code !== "PERMISSION_DENIED") throw error;
    }
  });
  return found;
}

/** Returns the keys as binary strings; `undefined` if the history can't tell all of them. */
async function deletedAfter(
  revision: number,
  selection: KeySelection,
  client: Client,
): Promise<ReadonlySet<string> | undefined> {
  if (!(await isReadable(revision, selection, client))) return undefined;
  const options = { limit: UNDO_LIMITS.keys, timeoutMs: HISTORY_READ_MS, keysOnly: true };
  const { keys, more, compactRevision } = await client.deletedKeys(selection.range, options);
  const later = keys.filter((key) => key.revision > revision);
  const isIncomplete = compactRevision > revision || (more && later.length === keys.length);
  return isIncomplete ? undefined : new Set(later.map(({ key }) => binaryString(key)));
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
