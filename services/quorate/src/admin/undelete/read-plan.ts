/** Reads the past and the live cluster, and gives the planner what it needs. It decides nothing itself. */
import { binaryString, compareBytes, minOf, successorOf } from "@quorate/base";
import { between, prefix, type KeyValue, type QuorateClient } from "@quorate/client";
import { CALL_TIMEOUT_MS, forEachConcurrently, withRetries } from "../../connection/retries";
import { CommandError } from "../../terminal/command-error";
import { kubernetesObjectOf, type KubernetesObject } from "./kubernetes-objects";
import { otherOwnerKeys } from "./ownership";
import { currentHeader, isReadable, unless, versionAt, type KeySelection } from "../past/cluster-reads";
import type { PastKeys } from "../past/past-keys";
import { keyUseOf, planUndo, type LiveObject, type Surroundings, type UndoPlan } from "./undo-plan";
import { isWrite, stepFor, type KeyFacts, type UndoRequest, type UndoStep } from "./undo-step";
import type { ValueSpool } from "./value-spool";

export interface PlanReading extends UndoRequest {
  readonly selection: KeySelection;
  /** The revision of a plan that the user has seen. */
  readonly earlierPlanAt: number | undefined;
}

export interface ReadPlan extends UndoPlan {
  /** The revision to which the keys go back. */
  readonly pastRevision: number;
  /** True if later revisions may also be from before the given time. */
  readonly isInexact: boolean;
  /** No key that has changed after this revision is written. */
  readonly plannedAt: number;
  /** The revision before the first write of this undo, also of an attempt that was interrupted. */
  readonly revisionBefore: number;
  /** The number of keys that are as they were. */
  readonly unchanged: number;
  /** The number of keys that exist now and didn't then. An undo deletes nothing. */
  readonly newer: number;
  /** True if an earlier plan's revision is compacted, so that nothing tells which keys were deleted after it. */
  readonly missesDeletions: boolean;
  /** The keys that an interrupted attempt at the same plan has written. */
  readonly resumed: readonly UndoStep[];
  /** The prefixes of `--replace` and `--rerun` with which no key of the past begins. */
  readonly unmatched: readonly string[];
}

/** The keys are in memory until they are written, and their values in a {@link ValueSpool}. */
export const UNDO_LIMITS = { keys: 100_000, bytes: 512 * 1024 * 1024 };
export const DELETIONS_READ = { limit: UNDO_LIMITS.keys, timeoutMs: 300_000, keysOnly: true };

type Client = Pick<QuorateClient, "get" | "range" | "pages" | "timeToLive" | "deletedKeys">;

/** @throws {CommandError} Too many keys differ. */
export async function readPlan(
  past: PastKeys,
  request: PlanReading,
  client: Client,
  spool: ValueSpool,
): Promise<ReadPlan> {
  const { selection, earlierPlanAt, onlyMissing } = request;
  const steps: UndoStep[] = [];
  const resumed: UndoStep[] = [];
  const restored = new Set<string>();
  const counts = { unchanged: 0, existing: 0, bytes: 0 };
  // A last deletion has no limit of bytes, because the history has limited its keys.
  const isFull = (): boolean =>
    steps.length > UNDO_LIMITS.keys || (counts.bytes > UNDO_LIMITS.bytes && !past.deletions);
  let unmatched = [...request.replaced, ...request.rerun];
  let pastRevision = 0;
  let latest = 0;
  let now = 0;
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
    const isAccepted = onlyMissing || (earlierPlanAt !== undefined && !request.isUnseen);
    latest = isAccepted ? pastRevision : (page.latestRevision ?? now);
    const common = {
      plannedAt: earlierPlanAt ?? now,
      doubtUntil: latest > pastRevision ? latest : undefined,
    };
    const reads = page.keyValues.map(async (one): Promise<KeyFacts> => ({
      ...common,
      ...(past.deletions
        ? { live: undefined }
        : await liveVersions(one, now, common.plannedAt, request, client)),
      past: one,
      wasDeletedLater: deletedLater?.has(binaryString(one.key)) === true,
    }));
    for (const facts of await Promise.all(reads)) {
      const step = stepFor(facts, request);
      unmatched = unmatched.filter((start) => !facts.past.keyText.startsWith(start));
      if (facts.live !== undefined) counts.existing += 1;
      const kept = step && { ...step, past: spool.keep(step.past), live: step.live && spool.keep(step.live) };
      if (kept !== undefined && kept.writtenAt === undefined) {
        steps.push(kept);
        counts.bytes += facts.past.value.length;
        continue;
      }
      if (kept !== undefined) resumed.push(kept);
      counts.unchanged += 1;
      if (facts.live!.createRevision > pastRevision && !onlyMissing) restored.add(facts.past.keyText);
    }
    if (!isFull()) continue;
    if (!onlyMissing)
      throw new CommandError(
        "More than 100,000 keys or 512 MiB differ. Nothing was changed. Put them back in parts, with longer prefixes.",
      );
    past.gaps.push("More keys are missing than one call can bring back. Repeat it for the rest.");
    break;
  }
  steps.sort((a, b) => compareBytes(a.past.key, b.past.key));
  const newer = onlyMissing ? 0 : (await countKeys(selection, now, client)) - counts.existing;
  const around = {
    ...(await surroundingsOf(steps, client)),
    proven: await provenSteps(steps, past, latest),
    deletedCronJobs: await deletedCronJobs(steps, pastRevision, client),
    restored,
    pastRevision,
  };
  return {
    ...planUndo(steps, around, request),
    pastRevision,
    isInexact: latest > pastRevision,
    plannedAt: earlierPlanAt ?? now,
    revisionBefore: minOf([now, ...resumed.map(({ writtenAt }) => writtenAt! - 1)]),
    unchanged: counts.unchanged,
    newer,
    missesDeletions: earlierPlanAt !== undefined && deletedLater === undefined,
    resumed,
    unmatched,
  };
}

/** The earlier versions are read only for an object whose revisions leave a doubt. */
async function liveVersions(
  past: KeyValue,
  now: number,
  plannedAt: number,
  { kubernetesPrefix, onlyMissing }: UndoRequest,
  client: Client,
): Promise<Pick<KeyFacts, "live" | "first" | "planned">> {
  const live = await withRetries((options) => client.get(past.key, { ...options, revision: now }));
  if (live === undefined || onlyMissing) return { live };
  const isLater = live.modRevision > plannedAt;
  const isRecreated = live.createRevision !== past.createRevision;
  if (!(isLater || isRecreated) || kubernetesObjectOf(past, kubernetesPrefix) === undefined) return { live };
  const first = isRecreated ? await firstVersionOf(live, client) : undefined;
  return { live, first, planned: isLater ? await versionAt(past.key, plannedAt, client) : undefined };
}

/** Returns a key as it was created; `undefined` if that is compacted. */
export async function firstVersionOf(
  live: KeyValue,
  client: Pick<Client, "get">,
): Promise<KeyValue | undefined> {
  return live.version === 1 ? live : await versionAt(live.key, live.createRevision, client);
}

async function surroundingsOf(
  steps: readonly UndoStep[],
  client: Client,
): Promise<Pick<Surroundings, "endedLeases" | "live" | "services" | "usedKeys">> {
  const live = new Map<string, KeyValue | undefined>();
  await forEachConcurrently(otherOwnerKeys(steps), async (key) => {
    await unless(
      "PERMISSION_DENIED",
      withRetries((options) => client.get(key, options)).then((found) => live.set(key, found)),
    );
  });
  const objects = steps.filter(isWrite).flatMap(({ object }) => object ?? []);
  const usedKeys = new Set<string>();
  for (const [use, [object]] of Map.groupBy(objects, keyUseOf)) {
    if (use === undefined) continue;
    const users = await unless(
      "PERMISSION_DENIED",
      liveObjects(object!, client, (other) => keyUseOf(other) === use, 1),
    );
    if (users?.length === 1) usedKeys.add(use);
  }
  const service = objects.find(({ path }) => path === "services/specs");
  const services = service
    ? await unless(
        "PERMISSION_DENIED",
        liveObjects(service, client, () => true),
      )
    : [];
  return { live, usedKeys, services, endedLeases: await endedLeases(steps, client) };
}

/** Reads the history only if a missing CronJob may repeat a run. */
async function deletedCronJobs(
  steps: readonly UndoStep[],
  after: number,
  client: Client,
): Promise<Map<string, Uint8Array>> {
  const doubtful = steps.filter(
    ({ action, object, live }) => action === "rerun" && object!.path === "cronjobs" && live === undefined,
  );
  if (doubtful.length === 0) return new Map();
  const range = between(doubtful[0]!.past.key, successorOf(doubtful.at(-1)!.past.key));
  const read = client.deletedKeys(range, { ...DELETIONS_READ, keysOnly: false, after });
  const keys = (await unless("PERMISSION_DENIED", read))?.keys ?? [];
  return new Map(
    keys.flatMap(({ previous }) => (previous ? [[previous.keyText, previous.value] as const] : [])),
  );
}

/** Searches the live objects of a resource in all namespaces. */
async function liveObjects(
  like: KubernetesObject,
  client: Client,
  isWanted: (object: KubernetesObject) => boolean,
  limit = Infinity,
): Promise<LiveObject[]> {
  const found: LiveObject[] = [];
  const range = prefix(`${like.prefix}${like.path}/`);
  for await (const { keyValues } of client.pages(range, { timeoutMs: CALL_TIMEOUT_MS }))
    for (const one of keyValues) {
      const object = kubernetesObjectOf(one, like.prefix);
      if (object && isWanted(object))
        found.push({ keyText: one.keyText, modRevision: one.modRevision, object });
      if (found.length === limit) return found;
    }
  return found;
}

export async function endedLeases(
  steps: readonly UndoStep[],
  client: Pick<Client, "timeToLive">,
): Promise<Set<bigint>> {
  const leases = new Set(steps.filter(isWrite).map(({ past }) => past.lease));
  leases.delete(0n);
  const ended = new Set<bigint>();
  await forEachConcurrently(leases, async (lease) => {
    if ((await client.timeToLive(lease)) === undefined) ended.add(lease);
  });
  return ended;
}

/** A key's value at the given time is certain if it was still the same at `latest`, the last revision that may be from before that time. */
async function provenSteps(
  steps: readonly UndoStep[],
  past: PastKeys,
  latest: number,
): Promise<Set<UndoStep>> {
  const open = steps.filter(({ isUncertain, live }) => isUncertain === true && live!.modRevision > latest);
  const byKey = new Map(open.map((step) => [binaryString(step.past.key), step]));
  const proven = new Set<UndoStep>();
  if (open.length === 0 || past.pagesAt === undefined) return proven;
  try {
    for await (const { keyValues } of await past.pagesAt(latest))
      for (const { key, modRevision } of keyValues) {
        const step = byKey.get(binaryString(key));
        if (step?.past.modRevision === modRevision) proven.add(step);
      }
  } catch (error) {
    if (!(error instanceof CommandError)) throw error; // neither the history nor a backup has that revision
  }
  return proven;
}

/** Returns the keys as binary strings; `undefined` if the history can't tell all of them. */
async function deletedAfter(
  revision: number,
  selection: KeySelection,
  client: Client,
): Promise<ReadonlySet<string> | undefined> {
  if (!(await isReadable(revision, selection, client))) return undefined;
  const { keys, more, compactRevision } = await client.deletedKeys(selection.range, {
    ...DELETIONS_READ,
    after: revision,
  });
  return more || compactRevision > revision ? undefined : new Set(keys.map(({ key }) => binaryString(key)));
}

async function countKeys({ range, has }: KeySelection, revision: number, client: Client): Promise<number> {
  const options = { revision, timeoutMs: CALL_TIMEOUT_MS };
  if (has === undefined) return (await client.range(range, { ...options, countOnly: true })).count;
  let count = 0;
  for await (const { keyValues } of client.pages(range, { ...options, keysOnly: true }))
    count += keyValues.filter(({ key }) => has(key)).length;
  return count;
}
