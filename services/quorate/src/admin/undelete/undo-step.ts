/** The first half of the undo planner: decides what to do with one key, from that key alone. It is pure. */
import { equalBytes } from "@quorate/base";
import { KeyValue } from "@quorate/client";
import { ALWAYS_MANAGED } from "@quorate/kubernetes";
import { mayRepeatRun } from "./cron-jobs";
import { kubernetesObjectOf, type KubernetesObject } from "./kubernetes-objects";
import { differOnlyInStatus, withLiveStatus } from "./live-status";

/**
 * What an undo does with a key. Only "create" and "overwrite" write. The key is skipped if
 * - "changed": it has changed after the plan;
 * - "leased": its lease has expired, or it is the key of a lock holder or waiter;
 * - "uncertain": it may have had another value at the given time, and nobody has reviewed the plan;
 * - "managed": a controller wrote it, so it isn't part of the user's mistake;
 * - "rerun": Kubernetes would run it again;
 * - "anew": it was recreated, and is a different Kubernetes object now;
 * - "orphan": its owner isn't restored;
 * - "harmful": the old value would get a live object deleted, unbind a volume from its claim, or rewind a
 *   status.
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
  /** The version to write. For a live Kubernetes object, that is the old value with the live status. */
  readonly past: KeyValue;
  /** The live version, if the key exists. The key must still have its revision when it is written. */
  readonly live: KeyValue | undefined;
  /** Set if `past` is a Kubernetes object. */
  readonly object?: KubernetesObject | undefined;
  readonly liveObject?: KubernetesObject | undefined;
  /** The key was deleted and created again. */
  readonly isRecreated?: boolean;
  /** True if the user has selected the key with `--replace`. */
  readonly isForced?: boolean;
  /** `past` may have been replaced before the given time. */
  readonly isUncertain?: boolean;
  /**
   * "optional": the key is restored even if its lease has expired. "ended": it has expired, so the key is
   * written without a lease.
   */
  readonly leaseNeed?: "optional" | "ended" | undefined;
  /** The revision at which the undo has written the key. */
  readonly writtenAt?: number;
}

/** The options of an undo that the planner needs. */
export interface UndoRequest {
  /** True for the undo of a deletion, which leaves all live keys alone. */
  readonly onlyMissing: boolean;
  /** The API server's prefix, if the user has chosen a namespace. */
  readonly kubernetesPrefix: string | undefined;
  /** The prefixes of `--replace` and `--rerun`. */
  readonly replaced: readonly string[];
  readonly rerun: readonly string[];
  /** True if the plan is carried out without a dry run, so that nobody has accepted an inexact time. */
  readonly isUnreviewed: boolean;
  /** The current time, in milliseconds since 1970. */
  readonly time: number;
}

/** The versions of one key, from which its undo step is decided. */
export interface KeyVersions {
  readonly past: KeyValue;
  readonly live: KeyValue | undefined;
  /** No key that has changed after this revision is written. */
  readonly plannedAt: number;
  /**
   * The live key as it was created (`first`), and as it was when the plan was made (`planned`). They matter
   * only for Kubernetes objects, and may be compacted.
   */
  readonly first?: KeyValue | undefined;
  readonly planned?: KeyValue | undefined;
  /**
   * True if the key was deleted after the plan, also if it was missing at the plan and written in between.
   */
  readonly wasDeletedLater?: boolean;
  /** The revisions up to this one may be from before the given time. */
  readonly uncertainUntil?: number | undefined;
}

/** The resources that have no status, and so can be overwritten even if they are encrypted. */
const WITHOUT_STATUS = ["secrets", "configmaps", "serviceaccounts", "roles", "rolebindings"];
/** How many keys a message lists by name. */
const LISTED_KEYS_MAX = 10;

/**
 * Decides what an undo does with one key. Returns no step if the key still has its old value, and a step with
 * `writtenAt` if an interrupted attempt at the same plan has written it.
 */
export function stepFor(versions: KeyVersions, request: UndoRequest): UndoStep | undefined {
  const { past, live, plannedAt, planned, uncertainUntil } = versions;
  if (
    live !== undefined &&
    (request.onlyMissing || (live.modRevision <= plannedAt && hasSameContent(live, past)))
  )
    return undefined;
  const object = kubernetesObjectOf(past, request.kubernetesPrefix);
  const common = { past, live, object };
  if (live === undefined) {
    const leaseNeed =
      request.onlyMissing && object === undefined && !isLockKey(past) ? "optional" : undefined;
    return { ...common, action: actionForMissing(versions, object, request), leaseNeed };
  }
  const changedAfterPlan =
    live.modRevision > plannedAt && !(object && planned && hasSameContent(live, planned, object));
  const isRecreated = object
    ? isRecreatedObject(object, past, live, versions.first)
    : live.createRevision !== past.createRevision;
  // A restored object may have been changed by its controller since, so its last revision is not that of the
  // undo.
  const writtenAt = object ? Math.max(live.createRevision, plannedAt + 1) : live.modRevision;
  if (hasSameContent(live, past, object))
    return changedAfterPlan ? { ...common, action: "create", writtenAt } : undefined;
  if (object && !isRecreated && live.createRevision > plannedAt)
    return { ...common, action: "create", writtenAt };

  const liveObject = object && kubernetesObjectOf(live, object.prefix);
  const isForced = request.replaced.some((start) => past.keyText.startsWith(start));
  const step = (action: UndoAction): UndoStep => ({ ...common, action, liveObject, isRecreated, isForced });
  if (liveObject && (ALWAYS_MANAGED.includes(liveObject.path) || liveObject.listsPods))
    return step("managed");
  // The plan never meant to write this object, so its later changes don't matter.
  if (object && isRecreated && !isForced && live.createRevision <= plannedAt) return step("anew");
  if (changedAfterPlan) return step("changed");
  if (isLockKey(past)) return step("leased");
  const restored = restoredVersion(step("overwrite"));
  if (object && !isForced && (restored === undefined || isHarmful(object, liveObject!)))
    return step("harmful");
  if ((isRecreated || restored === undefined) && wouldRerun(past, object, request)) return step("rerun");
  const isUncertain = uncertainUntil !== undefined && !isUnchangedUntil(uncertainUntil, past, live);
  return { ...step("overwrite"), past: restored ?? past, isUncertain };
}

function actionForMissing(
  { past, wasDeletedLater }: KeyVersions,
  object: KubernetesObject | undefined,
  request: UndoRequest,
): UndoAction {
  if (wasDeletedLater === true) return "changed";
  // When a deletion is undone, a lock key is restored: its holder still has its lease, and gets its position
  // back.
  if (isLockKey(past) && !request.onlyMissing) return "leased";
  return wouldRerun(past, object, request) ? "rerun" : "create";
}

/** True if Kubernetes would run an object that gets its old status back, and the user hasn't allowed that. */
function wouldRerun(
  past: KeyValue,
  object: KubernetesObject | undefined,
  { rerun, time }: UndoRequest,
): boolean {
  if (object === undefined || rerun.some((start) => past.keyText.startsWith(start))) return false;
  return object.path === "cronjobs" ? mayRepeatRun(past.value, time) : object.isUnfinished;
}

/** Returns the version that overwrites the live key, or `undefined` if the live status can't be kept. */
export function restoredVersion({
  past,
  live,
  object,
  liveObject,
  isRecreated,
}: UndoStep): KeyValue | undefined {
  if (object === undefined || isRecreated === true || WITHOUT_STATUS.includes(object.path)) return past;
  // The phase Terminating goes with the `deletionTimestamp`. Kept without it, that phase would block the
  // namespace for ever.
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
 * Returns true if the live key has the same value and lease as the past one.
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
 * Returns true if an object was deleted and created again since `past`. An earlier undo also recreates the
 * key, but brings the same object back, and doesn't count.
 *
 * @param first The first value of `live`; `undefined` if it is unknown.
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
function isHarmful(past: KubernetesObject, live: KubernetesObject): boolean {
  return (past.isBeingDeleted && !live.isBeingDeleted) || (!!live.binding && live.binding !== past.binding);
}

/** True if the key's only change since `past` came after this revision. */
function isUnchangedUntil(revision: number, past: KeyValue, live: KeyValue): boolean {
  return (
    live.modRevision > revision &&
    live.createRevision === past.createRevision &&
    live.version === past.version + 1
  );
}

/**
 * Returns true for the key of a contender in a lock or election, a worker's claim on a job, or a marker of
 * `transact`. Once its owner has released it, or without its lease, such a key would only block others.
 */
function isLockKey({ keyText, lease }: KeyValue): boolean {
  if (lease === 0n) return false;
  const contender = new RegExp(`/${lease.toString(16)}(-\\d+)?$`);
  return (
    contender.test(keyText) || /\/taken\/\d{16}|(^|\/)quorate\/(transactions|users\/[^/]+)\//.test(keyText)
  );
}

export function withEndedLeases(step: UndoStep, ended: ReadonlySet<bigint>): UndoStep {
  if (!isWrite(step) || !ended.has(step.past.lease)) return step;
  return step.leaseNeed === undefined ? { ...step, action: "leased" } : { ...step, leaseNeed: "ended" };
}

export function isWrite({ action }: UndoStep): boolean {
  return action === "create" || action === "overwrite";
}

export function keyCountText(keys: number): string {
  return keys === 1 ? "1 key" : `${keys} keys`;
}

export function listKeyNames(steps: readonly UndoStep[]): string {
  const names = steps.slice(0, LISTED_KEYS_MAX).map(({ past }) => past.keyText);
  return [...names, ...(steps.length > LISTED_KEYS_MAX ? ["…"] : [])].join(", ");
}
