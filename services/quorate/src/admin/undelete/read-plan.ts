/**
 * Reads the old and the current versions of the keys, and passes them to the undo planner, which makes all
 * decisions.
 */
import { binaryString, compareBytes, minOf, successorOf } from "@quorate/base";
import { between, prefix, type KeyValue, type QuorateClient } from "@quorate/client";
import { CALL_TIMEOUT_MS, forEachConcurrently, withRetries } from "../../connection/retries";
import { CommandError } from "../../terminal/command-error";
import { kubernetesObjectOf, type KubernetesObject } from "./kubernetes-objects";
import { otherOwnerKeys } from "./ownership";
import {
  currentHeader,
  isRevisionReadable,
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
import { isWrite, planUndoStep, type KeyVersions, type UndoRequest, type UndoStep } from "./undo-step";
import type { ValueSpool } from "./value-spool";

export interface PlanReadRequest extends UndoRequest {
  readonly selection: KeySelection;
  /** With `--plan`: the cluster's revision when that earlier plan was made. */
  readonly earlierPlanRevision: number | undefined;
}

/** An undo plan, with what was learned while the past and the live keys were compared. */
export interface DetailedUndoPlan extends UndoPlan {
  /** The revision to which the keys go back. */
  readonly pastRevision: number;
  /**
   * True if the time given with `--as-of` couldn't be mapped to an exact revision: revisions after
   * `pastRevision` may also be older than that time.
   */
  readonly isRevisionInexact: boolean;
  /**
   * The cluster's revision when the plan was made. The undo doesn't write keys that have changed after this
   * revision.
   */
  readonly plannedAt: number;
  /** The revision just before the undo's first write. Writes of an earlier, interrupted attempt count too. */
  readonly revisionBeforeUndo: number;
  /** The number of keys that still have their old values. */
  readonly unchangedKeyCount: number;
  /** The number of keys that exist now but didn't exist at `pastRevision`. An undo doesn't delete them. */
  readonly newerKeyCount: number;
  /**
   * True if the revision of the plan named by `--plan` has been compacted. It is then unknown which keys were
   * deleted after that plan was made.
   */
  readonly areLaterDeletionsUnknown: boolean;
  /** The steps that an earlier, interrupted attempt at the same plan has already written. */
  readonly alreadyWrittenSteps: readonly UndoStep[];
  /** The prefixes given with `--replace` or `--rerun` that match none of the old keys. */
  readonly unmatchedPrefixes: readonly string[];
}

/**
 * The size limits of one undo. They are needed because nothing is written until the whole plan is made. Until
 * then the keys stay in memory, and the values stay in memory or in a temporary file ({@link ValueSpool}).
 */
export const UNDO_LIMITS = { keys: 100_000, bytes: 512 * 1024 * 1024 };
export const DELETION_SEARCH_OPTIONS = { limit: UNDO_LIMITS.keys, timeoutMs: 300_000, keysOnly: true };

type Client = Pick<QuorateClient, "get" | "range" | "pages" | "timeToLive" | "deletedKeys">;

/**
 * Compares the past keys with the live ones, and plans the undo.
 *
 * @throws {CommandError} Too many keys differ.
 */
export async function readUndoPlan(
  pastKeys: PastKeys,
  request: PlanReadRequest,
  client: Client,
  valueSpool: ValueSpool,
): Promise<DetailedUndoPlan> {
  const { selection, earlierPlanRevision, onlyMissing } = request;
  const steps: UndoStep[] = [];
  const alreadyWrittenSteps: UndoStep[] = [];
  const alreadyRestoredKeys = new Set<string>();
  const totals = { unchanged: 0, existing: 0, bytes: 0 };
  // `pastKeys.deletions` is set if the undo restores deleted keys from the cluster's history. The byte limit
  // doesn't apply then, because the search for the deletions has already limited the number of keys.
  const exceedsUndoLimits = (): boolean =>
    steps.length > UNDO_LIMITS.keys || (totals.bytes > UNDO_LIMITS.bytes && !pastKeys.deletions);
  let unmatchedPrefixes = [...request.replaced, ...request.rerun];
  let pastRevision = 0;
  /** The last revision that may be older than the time given with `--as-of`. */
  let latestCandidateRevision = 0;
  let liveRevision = 0;
  let keysDeletedAfterPlan: ReadonlySet<string> | undefined;
  for await (const page of pastKeys.pages) {
    // Read the cluster's current revision only after the first page of old keys has arrived. A page from a
    // backup may take so long that a revision read earlier would have been compacted by then.
    if (liveRevision === 0) {
      liveRevision = (await currentHeader(selection, client)).revision;
      if ((earlierPlanRevision ?? 0) > liveRevision)
        throw new CommandError(
          "That plan was made for another cluster, or before a restore. Leave --plan out.",
        );
      if (earlierPlanRevision !== undefined)
        keysDeletedAfterPlan = await readKeysDeletedAfter(earlierPlanRevision, selection, client);
    }
    pastRevision = page.revision;
    // A user who has reviewed the plan in a dry run has accepted the revision that the plan goes back to, so
    // that revision counts as exact.
    const isPastRevisionAccepted =
      onlyMissing || (earlierPlanRevision !== undefined && !request.isUnreviewed);
    latestCandidateRevision = isPastRevisionAccepted ? pastRevision : (page.latestRevision ?? liveRevision);
    const revisionBounds = {
      plannedAt: earlierPlanRevision ?? liveRevision,
      latestCandidateRevision: latestCandidateRevision > pastRevision ? latestCandidateRevision : undefined,
    };
    const pendingKeyVersions = page.keyValues.map(async (pastKeyValue): Promise<KeyVersions> => ({
      ...revisionBounds,
      ...(pastKeys.deletions
        ? { live: undefined }
        : await readLiveVersions(pastKeyValue, liveRevision, revisionBounds.plannedAt, request, client)),
      past: pastKeyValue,
      wasDeletedAfterPlan: keysDeletedAfterPlan?.has(binaryString(pastKeyValue.key)) === true,
    }));
    for (const versions of await Promise.all(pendingKeyVersions)) {
      const step = planUndoStep(versions, request);
      unmatchedPrefixes = unmatchedPrefixes.filter(
        (keyPrefix) => !versions.past.keyText.startsWith(keyPrefix),
      );
      if (versions.live !== undefined) totals.existing += 1;
      const spooledStep = step && {
        ...step,
        past: valueSpool.store(step.past),
        live: step.live && valueSpool.store(step.live),
      };
      if (spooledStep !== undefined && spooledStep.writtenAtRevision === undefined) {
        steps.push(spooledStep);
        totals.bytes += versions.past.value.length;
        continue;
      }
      if (spooledStep !== undefined) alreadyWrittenSteps.push(spooledStep);
      totals.unchanged += 1;
      if (versions.live!.createRevision > pastRevision && !onlyMissing)
        alreadyRestoredKeys.add(versions.past.keyText);
    }
    if (!exceedsUndoLimits()) continue;
    if (!onlyMissing)
      throw new CommandError(
        "More than 100,000 keys or 512 MiB differ. Nothing was changed. Put them back in parts, with longer prefixes.",
      );
    pastKeys.gaps.push("More keys are missing than one call can bring back. Repeat it for the rest.");
    break;
  }
  steps.sort((a, b) => compareBytes(a.past.key, b.past.key));
  const newerKeyCount = onlyMissing
    ? 0
    : (await countKeys(selection, liveRevision, client)) - totals.existing;
  const undoContext = {
    ...(await readUndoContext(steps, client)),
    provenSteps: await findProvenSteps(steps, pastKeys, latestCandidateRevision),
    deletedCronJobs: await readDeletedCronJobs(steps, pastRevision, client),
    restored: alreadyRestoredKeys,
    pastRevision,
  };
  return {
    ...planUndo(steps, undoContext, request),
    pastRevision,
    isRevisionInexact: latestCandidateRevision > pastRevision,
    plannedAt: earlierPlanRevision ?? liveRevision,
    revisionBeforeUndo: minOf([
      liveRevision,
      ...alreadyWrittenSteps.map(({ writtenAtRevision }) => writtenAtRevision! - 1),
    ]),
    unchangedKeyCount: totals.unchanged,
    newerKeyCount,
    areLaterDeletionsUnknown: earlierPlanRevision !== undefined && keysDeletedAfterPlan === undefined,
    alreadyWrittenSteps,
    unmatchedPrefixes,
  };
}

/**
 * Reads the current version of a key. For a Kubernetes object, up to two more versions are read. `first` is
 * the version at the key's creation, if the key was deleted and created again. `planned` is the version at
 * the plan's revision, if the key has changed since.
 */
async function readLiveVersions(
  past: KeyValue,
  liveRevision: number,
  planRevision: number,
  { kubernetesPrefix, onlyMissing }: UndoRequest,
  client: Client,
): Promise<Pick<KeyVersions, "live" | "first" | "planned">> {
  const live = await withRetries((options) => client.get(past.key, { ...options, revision: liveRevision }));
  if (live === undefined || onlyMissing) return { live };
  const hasChangedSincePlan = live.modRevision > planRevision;
  const isRecreated = live.createRevision !== past.createRevision;
  if (!(hasChangedSincePlan || isRecreated) || kubernetesObjectOf(past, kubernetesPrefix) === undefined)
    return { live };
  const firstVersion = isRecreated ? await firstVersionOf(live, client) : undefined;
  return {
    live,
    first: firstVersion,
    planned: hasChangedSincePlan ? await versionAt(past.key, planRevision, client) : undefined,
  };
}

/** Returns the first version of a key, or `undefined` if that version has been compacted. */
export async function firstVersionOf(
  live: KeyValue,
  client: Pick<Client, "get">,
): Promise<KeyValue | undefined> {
  return live.version === 1 ? live : await versionAt(live.key, live.createRevision, client);
}

async function readUndoContext(
  steps: readonly UndoStep[],
  client: Client,
): Promise<Pick<UndoContext, "endedLeases" | "live" | "services" | "usedEncryptionKeys">> {
  const liveOwners = new Map<string, KeyValue | undefined>();
  await forEachConcurrently(otherOwnerKeys(steps), async (key) => {
    await ignoreErrorCode(
      "PERMISSION_DENIED",
      withRetries((options) => client.get(key, options)).then((keyValue) => liveOwners.set(key, keyValue)),
    );
  });
  const objects = steps.filter(isWrite).flatMap(({ object }) => object ?? []);
  const usedEncryptionKeys = new Set<string>();
  for (const [resourceAndEncryptionKey, [object]] of Map.groupBy(objects, encryptionKeyUsageId)) {
    if (resourceAndEncryptionKey === undefined) continue;
    const objectsUsingEncryptionKey = await ignoreErrorCode(
      "PERMISSION_DENIED",
      findLiveObjects(
        object!,
        client,
        (other) => encryptionKeyUsageId(other) === resourceAndEncryptionKey,
        1,
      ),
    );
    if (objectsUsingEncryptionKey?.length === 1) usedEncryptionKeys.add(resourceAndEncryptionKey);
  }
  const firstWrittenService = objects.find(({ path }) => path === "services/specs");
  const liveServices = firstWrittenService
    ? await ignoreErrorCode(
        "PERMISSION_DENIED",
        findLiveObjects(firstWrittenService, client, () => true),
      )
    : [];
  return {
    live: liveOwners,
    usedEncryptionKeys,
    services: liveServices,
    endedLeases: await findEndedLeases(steps, client),
  };
}

/**
 * Returns the values that deleted CronJobs had when they were deleted, by key. Reads the history only if
 * restoring a deleted CronJob might repeat a run.
 */
async function readDeletedCronJobs(
  steps: readonly UndoStep[],
  afterRevision: number,
  client: Client,
): Promise<Map<string, Uint8Array>> {
  const riskyCronJobSteps = steps.filter(
    ({ action, object, live }) => action === "rerun" && object!.path === "cronjobs" && live === undefined,
  );
  if (riskyCronJobSteps.length === 0) return new Map();
  const range = between(riskyCronJobSteps[0]!.past.key, successorOf(riskyCronJobSteps.at(-1)!.past.key));
  const pendingSearch = client.deletedKeys(range, {
    ...DELETION_SEARCH_OPTIONS,
    keysOnly: false,
    after: afterRevision,
  });
  const keys = (await ignoreErrorCode("PERMISSION_DENIED", pendingSearch))?.keys ?? [];
  return new Map(
    keys.flatMap(({ previous }) => (previous ? [[previous.keyText, previous.value] as const] : [])),
  );
}

/**
 * Returns up to `limit` existing Kubernetes objects that satisfy `matches` and belong to the same resource as
 * `example`. Searches all namespaces.
 */
async function findLiveObjects(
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

export async function findEndedLeases(
  steps: readonly UndoStep[],
  client: Pick<Client, "timeToLive">,
): Promise<Set<bigint>> {
  const leaseIds = new Set(steps.filter(isWrite).map(({ past }) => past.lease));
  leaseIds.delete(0n);
  const endedLeaseIds = new Set<bigint>();
  await forEachConcurrently(leaseIds, async (lease) => {
    if ((await client.timeToLive(lease)) === undefined) endedLeaseIds.add(lease);
  });
  return endedLeaseIds;
}

/**
 * Finds the uncertain undo steps whose old value turns out to be right.
 *
 * A step is uncertain if the `--as-of` time doesn't map to an exact revision, so that the key may already
 * have had a newer value at that time. The doubt is removed if the key still had its old value at
 * `latestCandidateRevision`, the last revision that may be older than that time.
 */
async function findProvenSteps(
  steps: readonly UndoStep[],
  past: PastKeys,
  latestCandidateRevision: number,
): Promise<Set<UndoStep>> {
  const uncertainSteps = steps.filter(
    ({ isUncertain, live }) => isUncertain === true && live!.modRevision > latestCandidateRevision,
  );
  const stepByKey = new Map(uncertainSteps.map((step) => [binaryString(step.past.key), step]));
  const provenSteps = new Set<UndoStep>();
  if (uncertainSteps.length === 0 || past.pagesAt === undefined) return provenSteps;
  try {
    for await (const { keyValues } of await past.pagesAt(latestCandidateRevision))
      for (const { key, modRevision } of keyValues) {
        const step = stepByKey.get(binaryString(key));
        if (step?.past.modRevision === modRevision) provenSteps.add(step);
      }
  } catch (error) {
    if (!(error instanceof CommandError)) throw error; // neither the history nor a backup has that revision
  }
  return provenSteps;
}

/**
 * Returns the keys that were deleted after a revision, as binary strings. Returns `undefined` if the list
 * would be incomplete, for example after a compaction.
 */
async function readKeysDeletedAfter(
  revision: number,
  selection: KeySelection,
  client: Client,
): Promise<ReadonlySet<string> | undefined> {
  if (!(await isRevisionReadable(revision, selection, client))) return undefined;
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
