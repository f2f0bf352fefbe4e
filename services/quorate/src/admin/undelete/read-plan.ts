/** Reads the past and the live cluster, and gives the planner what it needs. It decides nothing itself. */
import { binaryString, compareBytes, minOf, successorOf } from "@quorate/base";
import { between, prefix, type KeyValue, type QuorateClient } from "@quorate/client";
import { CALL_TIMEOUT_MS, forEachConcurrently, withRetries } from "../../connection/retries";
import { CommandError } from "../../terminal/command-error";
import { kubernetesObjectOf, type KubernetesObject } from "./kubernetes-objects";
import { otherOwnerKeys } from "./ownership";
import {
  currentHeader,
  isReadable,
  ignoreErrorCode,
  versionAt,
  type KeySelection,
} from "../past/cluster-reads";
import type { PastKeys } from "../past/past-keys";
import {
  encryptionKeyUsageId,
  planUndo,
  type LiveObject,
  type UndoContext,
  type UndoPlan,
} from "./undo-plan";
import { isWrite, stepFor, type KeyVersions, type UndoRequest, type UndoStep } from "./undo-step";
import type { ValueSpool } from "./value-spool";

export interface PlanReadRequest extends UndoRequest {
  readonly selection: KeySelection;
  /** The `plannedAt` revision of an earlier plan that the user has reviewed. */
  readonly earlierPlanAt: number | undefined;
}

/** An undo plan, with what was learned while the past and the live keys were compared. */
export interface DetailedUndoPlan extends UndoPlan {
  /** The revision to which the keys go back. */
  readonly pastRevision: number;
  /** True if later revisions may also be from before the given time. */
  readonly isInexact: boolean;
  /** No key that has changed after this revision is written. */
  readonly plannedAt: number;
  /** The revision before the first write of this undo, also of an attempt that was interrupted. */
  readonly revisionBefore: number;
  /** The number of keys that still have their old values. */
  readonly unchanged: number;
  /** The number of keys that exist now and didn't then. An undo deletes nothing. */
  readonly newer: number;
  /**
   * True if an earlier plan's revision is compacted, so that it is unknown which keys were deleted after it.
   */
  readonly missesDeletions: boolean;
  /** The keys that an interrupted attempt at the same plan has written. */
  readonly resumed: readonly UndoStep[];
  /** The prefixes of `--replace` and `--rerun` with which no key of the past begins. */
  readonly unmatched: readonly string[];
}

/**
 * The limits of one undo. Its keys stay in memory until they are written, and their values in a
 * {@link ValueSpool}.
 */
export const UNDO_LIMITS = { keys: 100_000, bytes: 512 * 1024 * 1024 };
export const DELETION_SEARCH_OPTIONS = { limit: UNDO_LIMITS.keys, timeoutMs: 300_000, keysOnly: true };

type Client = Pick<QuorateClient, "get" | "range" | "pages" | "timeToLive" | "deletedKeys">;

/**
 * Compares the past keys with the live ones, and plans the undo.
 *
 * @throws {CommandError} Too many keys differ.
 */
export async function readPlan(
  past: PastKeys,
  request: PlanReadRequest,
  client: Client,
  spool: ValueSpool,
): Promise<DetailedUndoPlan> {
  const { selection, earlierPlanAt, onlyMissing } = request;
  const steps: UndoStep[] = [];
  const resumed: UndoStep[] = [];
  const restored = new Set<string>();
  const counts = { unchanged: 0, existing: 0, bytes: 0 };
  // The undo of the last deletion has no byte limit, because the history has already limited its keys.
  const isFull = (): boolean =>
    steps.length > UNDO_LIMITS.keys || (counts.bytes > UNDO_LIMITS.bytes && !past.deletions);
  let unmatched = [...request.replaced, ...request.rerun];
  let pastRevision = 0;
  let latestRevision = 0;
  let liveRevision = 0;
  let deletedLater: ReadonlySet<string> | undefined;
  for await (const page of past.pages) {
    // The live revision is read only after the first page, because that page may take so long to come from a
    // backup that an earlier revision would be compacted.
    if (liveRevision === 0) {
      liveRevision = (await currentHeader(selection, client)).revision;
      if ((earlierPlanAt ?? 0) > liveRevision)
        throw new CommandError(
          "That plan was made for another cluster, or before a restore. Leave --plan out.",
        );
      if (earlierPlanAt !== undefined) deletedLater = await deletedAfter(earlierPlanAt, selection, client);
    }
    pastRevision = page.revision;
    // A user who has reviewed the plan has accepted its revision.
    const isAccepted = onlyMissing || (earlierPlanAt !== undefined && !request.isUnreviewed);
    latestRevision = isAccepted ? pastRevision : (page.latestRevision ?? liveRevision);
    const common = {
      plannedAt: earlierPlanAt ?? liveRevision,
      uncertainUntil: latestRevision > pastRevision ? latestRevision : undefined,
    };
    const reads = page.keyValues.map(async (pastKeyValue): Promise<KeyVersions> => ({
      ...common,
      ...(past.deletions
        ? { live: undefined }
        : await liveVersions(pastKeyValue, liveRevision, common.plannedAt, request, client)),
      past: pastKeyValue,
      wasDeletedLater: deletedLater?.has(binaryString(pastKeyValue.key)) === true,
    }));
    for (const versions of await Promise.all(reads)) {
      const step = stepFor(versions, request);
      unmatched = unmatched.filter((start) => !versions.past.keyText.startsWith(start));
      if (versions.live !== undefined) counts.existing += 1;
      const spooled = step && {
        ...step,
        past: spool.store(step.past),
        live: step.live && spool.store(step.live),
      };
      if (spooled !== undefined && spooled.writtenAt === undefined) {
        steps.push(spooled);
        counts.bytes += versions.past.value.length;
        continue;
      }
      if (spooled !== undefined) resumed.push(spooled);
      counts.unchanged += 1;
      if (versions.live!.createRevision > pastRevision && !onlyMissing) restored.add(versions.past.keyText);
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
  const newer = onlyMissing ? 0 : (await countKeys(selection, liveRevision, client)) - counts.existing;
  const surroundings = {
    ...(await readSurroundings(steps, client)),
    proven: await provenSteps(steps, past, latestRevision),
    deletedCronJobs: await deletedCronJobs(steps, pastRevision, client),
    restored,
    pastRevision,
  };
  return {
    ...planUndo(steps, surroundings, request),
    pastRevision,
    isInexact: latestRevision > pastRevision,
    plannedAt: earlierPlanAt ?? liveRevision,
    revisionBefore: minOf([liveRevision, ...resumed.map(({ writtenAt }) => writtenAt! - 1)]),
    unchanged: counts.unchanged,
    newer,
    missesDeletions: earlierPlanAt !== undefined && deletedLater === undefined,
    resumed,
    unmatched,
  };
}

/**
 * Reads the live version of a key. Its earlier versions are read only for a Kubernetes object that was
 * recreated, or has changed since the plan.
 */
async function liveVersions(
  past: KeyValue,
  liveRevision: number,
  plannedAt: number,
  { kubernetesPrefix, onlyMissing }: UndoRequest,
  client: Client,
): Promise<Pick<KeyVersions, "live" | "first" | "planned">> {
  const live = await withRetries((options) => client.get(past.key, { ...options, revision: liveRevision }));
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

async function readSurroundings(
  steps: readonly UndoStep[],
  client: Client,
): Promise<Pick<UndoContext, "endedLeases" | "live" | "services" | "usedEncryptionKeys">> {
  const live = new Map<string, KeyValue | undefined>();
  await forEachConcurrently(otherOwnerKeys(steps), async (key) => {
    await ignoreErrorCode(
      "PERMISSION_DENIED",
      withRetries((options) => client.get(key, options)).then((keyValue) => live.set(key, keyValue)),
    );
  });
  const objects = steps.filter(isWrite).flatMap(({ object }) => object ?? []);
  const usedKeys = new Set<string>();
  for (const [keyUse, [object]] of Map.groupBy(objects, encryptionKeyUsageId)) {
    if (keyUse === undefined) continue;
    const users = await ignoreErrorCode(
      "PERMISSION_DENIED",
      liveObjects(object!, client, (other) => encryptionKeyUsageId(other) === keyUse, 1),
    );
    if (users?.length === 1) usedKeys.add(keyUse);
  }
  const service = objects.find(({ path }) => path === "services/specs");
  const services = service
    ? await ignoreErrorCode(
        "PERMISSION_DENIED",
        liveObjects(service, client, () => true),
      )
    : [];
  return { live, usedEncryptionKeys: usedKeys, services, endedLeases: await endedLeases(steps, client) };
}

/**
 * Returns the last values of the deleted CronJobs. The history is read only if a missing CronJob may repeat a
 * run.
 */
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
  const read = client.deletedKeys(range, { ...DELETION_SEARCH_OPTIONS, keysOnly: false, after });
  const keys = (await ignoreErrorCode("PERMISSION_DENIED", read))?.keys ?? [];
  return new Map(
    keys.flatMap(({ previous }) => (previous ? [[previous.keyText, previous.value] as const] : [])),
  );
}

/** Searches the live objects of a resource in all namespaces. */
async function liveObjects(
  example: KubernetesObject,
  client: Client,
  matches: (object: KubernetesObject) => boolean,
  limit = Infinity,
): Promise<LiveObject[]> {
  const results: LiveObject[] = [];
  const range = prefix(`${example.prefix}${example.path}/`);
  for await (const { keyValues } of client.pages(range, { timeoutMs: CALL_TIMEOUT_MS }))
    for (const keyValue of keyValues) {
      const object = kubernetesObjectOf(keyValue, example.prefix);
      if (object && matches(object))
        results.push({ keyText: keyValue.keyText, modRevision: keyValue.modRevision, object });
      if (results.length === limit) return results;
    }
  return results;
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

/**
 * Returns the uncertain steps whose old value turns out to be certain. That is so if the key was unchanged at
 * `latest`, the last revision that may be from before the given time.
 */
async function provenSteps(
  steps: readonly UndoStep[],
  past: PastKeys,
  latest: number,
): Promise<Set<UndoStep>> {
  const uncertain = steps.filter(
    ({ isUncertain, live }) => isUncertain === true && live!.modRevision > latest,
  );
  const byKey = new Map(uncertain.map((step) => [binaryString(step.past.key), step]));
  const proven = new Set<UndoStep>();
  if (uncertain.length === 0 || past.pagesAt === undefined) return proven;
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

/**
 * Returns the keys that were deleted after a revision, as binary strings. Returns `undefined` if the history
 * doesn't have all of them.
 */
async function deletedAfter(
  revision: number,
  selection: KeySelection,
  client: Client,
): Promise<ReadonlySet<string> | undefined> {
  if (!(await isReadable(revision, selection, client))) return undefined;
  const { keys, more, compactRevision } = await client.deletedKeys(selection.range, {
    ...DELETION_SEARCH_OPTIONS,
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
