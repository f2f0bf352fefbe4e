/**
 * The first half of the planner of `quorate undelete`: decides what to do with one key, without looking at
 * other keys. This file does no I/O.
 */
import { equalBytes } from "@quorate/base";
import { KeyValue } from "@quorate/client";
import { ALWAYS_MANAGED } from "@quorate/kubernetes";
import { mayRepeatRun } from "./cron-jobs";
import { kubernetesObjectOf, type KubernetesObject } from "./kubernetes-objects";
import { differOnlyInStatus, withLiveStatus } from "./live-status";

/**
 * What an undo does with a key. Only "create" and "overwrite" write the key. The other actions skip it:
 * - "changed": the key has changed since the plan was made;
 * - "leased": the key's lease has expired, or the key belongs to a lock holder or waiter;
 * - "uncertain": the key may have had another value at the `--as-of` time, and nobody has reviewed the plan;
 * - "managed": a Kubernetes controller wrote the object, so it isn't part of the user's mistake;
 * - "rerun": Kubernetes would run the Job, CronJob or Pod again;
 * - "anew": the key was recreated, and holds a different Kubernetes object now;
 * - "orphan": the object's owner or namespace isn't restored;
 * - "harmful": the old value would get the object deleted, unbind a volume from its claim, or rewind
 *   a status.
 */
export type UndoAction =
  | "create"
  | "overwrite"
  | "changed"
  | "leased"
  | "uncertain"
  | "managed"
  | "rerun"
  | "anew"
  | "orphan"
  | "harmful";

/** What an undo does with one key. */
export interface UndoStep {
  readonly action: UndoAction;
  /**
   * The old version that the undo writes. If a Kubernetes object still exists, this is its old value with its
   * current status.
   */
  readonly past: KeyValue;
  /**
   * The current version, if the key exists. The undo writes the key only if its mod revision is still that of
   * this version.
   */
  readonly live: KeyValue | undefined;
  /** A summary of the Kubernetes object in `past`. Absent if the value isn't a Kubernetes object. */
  readonly object?: KubernetesObject | undefined;
  /** A summary of the Kubernetes object in `live`. */
  readonly liveObject?: KubernetesObject | undefined;
  /** True if the key was deleted and created again after the old version. */
  readonly isRecreated?: boolean;
  /** True if the user has selected the key with `--replace`. */
  readonly isForced?: boolean;
  /** True if the key may already have had a newer value than `past` at the time given with `--as-of`. */
  readonly isUncertain?: boolean;
  /**
   * How the key's lease is handled. "optional": the key is restored even if its lease has expired. "ended":
   * the optional lease has expired, so the key is written without a lease.
   */
  readonly leaseHandling?: "optional" | "ended" | undefined;
  /** The revision at which the undo has written the key. */
  readonly writtenAtRevision?: number;
}

/** The options of an undo that the planner needs. */
export interface UndoRequest {
  /** True if the undo only restores deleted keys, and leaves all existing keys alone. */
  readonly onlyMissing: boolean;
  /** The Kubernetes API server's key prefix, if the user has given `--kubernetes-namespace`. */
  readonly kubernetesPrefix: string | undefined;
  /**
   * The key prefixes given with `--replace`. Kubernetes objects under them are written even if the undo
   * would otherwise skip them.
   */
  readonly replaced: readonly string[];
  /**
   * The key prefixes given with `--rerun`. Jobs, CronJobs and Pods under them are restored even if Kubernetes
   * would run them again.
   */
  readonly rerun: readonly string[];
  /**
   * True if the plan is carried out without a dry run. Nobody has then confirmed the revision that was chosen
   * for an inexact `--as-of` time.
   */
  readonly isUnreviewed: boolean;
  /** The current time, in milliseconds since 1970. */
  readonly time: number;
}

/** The versions of one key, from which its undo step is decided. */
export interface KeyVersions {
  /** The old version, which the undo should restore. */
  readonly past: KeyValue;
  /** The current version, or `undefined` if the key doesn't exist. */
  readonly live: KeyValue | undefined;
  /**
   * The cluster's revision when the plan was made. The undo doesn't write keys that have changed after this
   * revision.
   */
  readonly plannedAt: number;
  /**
   * The version with which the existing key was created. It is read only for a Kubernetes object, and is
   * `undefined` if it has been compacted.
   */
  readonly first?: KeyValue | undefined;
  /**
   * The key's version when the plan was made. It is read only for a Kubernetes object, and is `undefined` if
   * it has been compacted.
   */
  readonly planned?: KeyValue | undefined;
  /**
   * True if the key was deleted after the plan was made. This includes a key that was missing at that time,
   * and was then written and deleted again.
   */
  readonly wasDeletedAfterPlan?: boolean;
  /**
   * Set if the `--as-of` time doesn't map to an exact revision: the last revision that may still be older
   * than that time.
   */
  readonly latestCandidateRevision?: number | undefined;
}

/**
 * The Kubernetes resources that have no `status` to preserve, so that their objects can be overwritten even
 * if they are encrypted.
 */
const RESOURCES_WITHOUT_STATUS = ["secrets", "configmaps", "serviceaccounts", "roles", "rolebindings"];
/** The maximum number of keys that a message lists by name. */
const LISTED_KEYS_MAX = 10;

/**
 * Decides what an undo does with one key. Returns `undefined` if the key still has its old value. If an
 * interrupted attempt at the same plan has already written the key, the returned step has `writtenAtRevision`
 * set.
 */
export function planUndoStep(versions: KeyVersions, request: UndoRequest): UndoStep | undefined {
  const { past, live, plannedAt, planned, latestCandidateRevision } = versions;
  if (
    live !== undefined &&
    (request.onlyMissing || (live.modRevision <= plannedAt && hasSameContent(live, past)))
  )
    return undefined;
  const object = kubernetesObjectOf(past, request.kubernetesPrefix);
  const baseStep = { past, live, object };
  if (live === undefined) {
    const leaseHandling =
      request.onlyMissing && object === undefined && !isLockKey(past) ? "optional" : undefined;
    return { ...baseStep, action: actionForMissingKey(versions, object, request), leaseHandling };
  }
  const hasChangedAfterPlan =
    live.modRevision > plannedAt && !(object && planned && hasSameContent(live, planned, object));
  const isRecreated = object
    ? isRecreatedObject(object, past, live, versions.first)
    : live.createRevision !== past.createRevision;
  // The revision at which an interrupted attempt at this undo would have written the key. For a Kubernetes
  // object, the mod revision can't be used, because a controller may have changed the object since that
  // write.
  const writtenAtRevision = object ? Math.max(live.createRevision, plannedAt + 1) : live.modRevision;
  if (hasSameContent(live, past, object))
    return hasChangedAfterPlan ? { ...baseStep, action: "create", writtenAtRevision } : undefined;
  if (object && !isRecreated && live.createRevision > plannedAt)
    return { ...baseStep, action: "create", writtenAtRevision };

  const liveObject = object && kubernetesObjectOf(live, object.prefix);
  const isSelectedForReplace = isUnderAny(request.replaced, past);
  const stepWithAction = (action: UndoAction): UndoStep => ({
    ...baseStep,
    action,
    liveObject,
    isRecreated,
    isForced: isSelectedForReplace,
  });
  if (liveObject && (ALWAYS_MANAGED.includes(liveObject.path) || liveObject.isControllerManagedEndpoints))
    return stepWithAction("managed");
  // The object was deleted and created again before the plan was made, so the plan already skipped it as
  // "anew". It keeps that action even if it has changed since.
  if (object && isRecreated && !isSelectedForReplace && live.createRevision <= plannedAt)
    return stepWithAction("anew");
  if (hasChangedAfterPlan) return stepWithAction("changed");
  if (isLockKey(past)) return stepWithAction("leased");
  const versionToWrite = restoredVersion(stepWithAction("overwrite"));
  if (object && !isSelectedForReplace && (versionToWrite === undefined || isHarmful(object, liveObject!)))
    return stepWithAction("harmful");
  if ((isRecreated || versionToWrite === undefined) && wouldRerun(past, object, request))
    return stepWithAction("rerun");
  const isUncertain =
    latestCandidateRevision !== undefined && !isUnchangedUntil(latestCandidateRevision, past, live);
  return { ...stepWithAction("overwrite"), past: versionToWrite ?? past, isUncertain };
}

function actionForMissingKey(
  { past, wasDeletedAfterPlan }: KeyVersions,
  object: KubernetesObject | undefined,
  request: UndoRequest,
): UndoAction {
  if (wasDeletedAfterPlan === true) return "changed";
  // A lock key is restored only if the user undoes its deletion, and not with `--as-of`. The lock holder or
  // waiter then still has its lease, and gets its position in the lock's queue back.
  if (isLockKey(past) && !request.onlyMissing) return "leased";
  // Kubernetes would finalize the object again. The undo of the last deletion only warns of this, because it
  // has no other value to offer, and no `--replace`.
  if (object?.isBeingDeleted === true && !request.onlyMissing && !isUnderAny(request.replaced, past))
    return "harmful";
  return wouldRerun(past, object, request) ? "rerun" : "create";
}

function isUnderAny(keyPrefixes: readonly string[], { keyText }: KeyValue): boolean {
  return keyPrefixes.some((keyPrefix) => keyText.startsWith(keyPrefix));
}

/**
 * Returns true if Kubernetes would run a Job, CronJob or Pod again after it gets its old status back, and the
 * user hasn't allowed that with `--rerun`.
 */
function wouldRerun(
  past: KeyValue,
  object: KubernetesObject | undefined,
  { rerun, time }: UndoRequest,
): boolean {
  if (object === undefined || isUnderAny(rerun, past)) return false;
  return object.path === "cronjobs" ? mayRepeatRun(past.value, time) : object.isUnfinished;
}

/**
 * Returns the version to write over the existing key, or `undefined` if the Kubernetes object's current
 * status can't be preserved.
 */
export function restoredVersion({
  past,
  live,
  object,
  liveObject,
  isRecreated,
}: UndoStep): KeyValue | undefined {
  if (object === undefined || isRecreated === true || RESOURCES_WITHOUT_STATUS.includes(object.path))
    return past;
  // A namespace that is being deleted has a `deletionTimestamp` and the status phase Terminating. The undo
  // removes the timestamp, so it must restore the old status too. Otherwise the phase would block the
  // namespace forever.
  if (object.path === "namespaces" && liveObject?.isBeingDeleted === true) return past;
  const value = withLiveStatus(past.value, live!.value);
  return value && withValue(past, value);
}

export function withValue(
  { key, createRevision, modRevision, version, lease }: KeyValue,
  value: Uint8Array,
): KeyValue {
  return new KeyValue({ key, value, createRevision, modRevision, version, lease });
}

/**
 * Returns true if the current version of a key has the same value and lease as the old version.
 *
 * @param object Set for a Kubernetes object, whose status is then ignored.
 */
export function hasSameContent(live: KeyValue, past: KeyValue, object?: KubernetesObject): boolean {
  if (live.lease !== past.lease) return false;
  return (
    equalBytes(live.value, past.value) || (object !== undefined && differOnlyInStatus(live.value, past.value))
  );
}

/**
 * Returns true if a Kubernetes object was deleted after the version `past`, and a different object was
 * created under its key. An earlier undo also recreates the key, but brings the same object back, so that
 * case returns false.
 *
 * @param first The version with which the current key was created, or `undefined` if that is unknown.
 */
export function isRecreatedObject(
  { uid, prefix }: KubernetesObject,
  past: KeyValue,
  live: KeyValue,
  first: KeyValue | undefined,
): boolean {
  if (live.createRevision === past.createRevision) return false;
  if (uid !== undefined) return uid !== kubernetesObjectOf(live, prefix)?.uid;
  return first === undefined || !equalBytes(first.value, past.value);
}

/**
 * Returns true if overwriting a live object would mark it for deletion, or unbind a volume from its claim.
 */
function isHarmful(pastObject: KubernetesObject, liveObject: KubernetesObject): boolean {
  return (
    (pastObject.isBeingDeleted && !liveObject.isBeingDeleted) ||
    (!!liveObject.volumeBinding && liveObject.volumeBinding !== pastObject.volumeBinding)
  );
}

/**
 * Returns true if the key has changed exactly once since the version `past`, and that change came after
 * `revision`.
 */
function isUnchangedUntil(revision: number, past: KeyValue, live: KeyValue): boolean {
  return (
    live.modRevision > revision &&
    live.createRevision === past.createRevision &&
    live.version === past.version + 1
  );
}

/**
 * Returns true for a key that coordinates clients. There are three kinds: the key of a contender in a lock or
 * election, a worker's claim on a queued job, and a marker that the client library's `transact` writes.
 * Restoring such a key after its owner has released it, or without its lease, would only block other clients.
 */
function isLockKey({ keyText, lease }: KeyValue): boolean {
  if (lease === 0n) return false;
  const contenderKeyPattern = new RegExp(`/${lease.toString(16)}(-\\d+)?$`);
  return (
    contenderKeyPattern.test(keyText) ||
    /\/taken\/\d{16}|(^|\/)quorate\/(transactions|users\/[^/]+)\//.test(keyText)
  );
}

/**
 * Adjusts a step whose key has a lease that has ended. The key is skipped, unless it may be restored without
 * a lease.
 */
export function withEndedLeases(step: UndoStep, endedLeaseIds: ReadonlySet<bigint>): UndoStep {
  if (!isWrite(step) || !endedLeaseIds.has(step.past.lease)) return step;
  return step.leaseHandling === undefined
    ? { ...step, action: "leased" }
    : { ...step, leaseHandling: "ended" };
}

export function isWrite({ action }: UndoStep): boolean {
  return action === "create" || action === "overwrite";
}

export function keyCountText(keyCount: number): string {
  return keyCount === 1 ? "1 key" : `${keyCount} keys`;
}

export function listKeyNames(steps: readonly UndoStep[]): string {
  const names = steps.slice(0, LISTED_KEYS_MAX).map(({ past }) => past.keyText);
  return [...names, ...(steps.length > LISTED_KEYS_MAX ? ["…"] : [])].join(", ");
}
