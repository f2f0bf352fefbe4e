/** The first half of the planner: what an undo does with one key, judged by that key alone. It is pure. */
import { equalBytes } from "@quorate/base";
import { KeyValue } from "@quorate/client";
import { mayRepeatRun } from "./cron-jobs";
import { kubernetesObjectOf, type KubernetesObject } from "./kubernetes-objects";
import { differOnlyInStatus, withLiveStatus } from "./live-status";

/**
 * Only the first two write. The key is left alone if
 * - "changed": it has changed after the plan;
 * - "leased": its lease has ended, or it is a place in a lock;
 * - "uncertain": it may have had another value at the given time, and nobody has seen the plan;
 * - "managed": it is the work of a controller, and so no part of the user's mistake;
 * - "rerun": Kubernetes would run it again;
 * - "anew": it is another object of Kubernetes now;
 * - "orphan": its owner doesn't come back;
 * - "harmful": the old value would get a live object deleted, part a volume and its claim, or rewind a status.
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

export interface UndoStep {
  readonly action: UndoAction;
  /** What is written. For a live object that is the old value with the live status. */
  readonly past: KeyValue;
  /** The key must still have this revision when it is written. */
  readonly live: KeyValue | undefined;
  /** Set if `past` is an object of Kubernetes. */
  readonly object?: KubernetesObject | undefined;
  readonly liveObject?: KubernetesObject | undefined;
  /** The key was deleted and created again. */
  readonly isAnew?: boolean;
  /** The user has named it with `--replace`. */
  readonly isChosen?: boolean;
  /** `past` may have been replaced before the given time. */
  readonly isUncertain?: boolean;
  /** "optional": the key comes back also if its lease has ended. "ended": it has. */
  readonly leaseNeed?: "optional" | "ended" | undefined;
  /** The revision at which the undo has written it. */
  readonly writtenAt?: number;
}

/** What the user has asked for. */
export interface UndoRequest {
  /** True for the undo of a deletion, which leaves all live keys alone. */
  readonly onlyMissing: boolean;
  /** The API server's prefix, if the user has chosen a namespace. */
  readonly kubernetesPrefix: string | undefined;
  /** The prefixes of `--replace` and `--rerun`. */
  readonly replaced: readonly string[];
  readonly rerun: readonly string[];
  /** True if the plan is carried out without a dry run, so that nobody has accepted an inexact time. */
  readonly isUnseen: boolean;
  /** Milliseconds since 1970. */
  readonly time: number;
}

export interface KeyFacts {
  readonly past: KeyValue;
  readonly live: KeyValue | undefined;
  /** No key that has changed after this revision is written. */
  readonly plannedAt: number;
  /** The live key as it was created, and as it was at the plan. They matter only for objects, and may be compacted. */
  readonly first?: KeyValue | undefined;
  readonly planned?: KeyValue | undefined;
  /** True if the key was deleted after the plan, also if it was missing at the plan and written in between. */
  readonly wasDeletedLater?: boolean;
  /** The revisions up to this one may be from before the given time. */
  readonly doubtUntil?: number | undefined;
}

/** An old version of these would repeat work, or take a lock from its holder. */
export const ALWAYS_MANAGED = ["jobs", "pods", "leases", "events"];
/** These can be overwritten even if they are encrypted. */
const WITHOUT_STATUS = ["secrets", "configmaps", "serviceaccounts", "roles", "rolebindings"];
/** A note names so many keys. */
const NAMED_MAX = 10;

/** Returns no step if the key is as it was, and one with `writtenAt` if an interrupted attempt at the same plan has written it. */
export function stepFor(facts: KeyFacts, request: UndoRequest): UndoStep | undefined {
  const { past, live, plannedAt, planned, doubtUntil } = facts;
  if (
    live !== undefined &&
    (request.onlyMissing || (live.modRevision <= plannedAt && isAsBefore(live, past)))
  )
    return undefined;
  const object = kubernetesObjectOf(past, request.kubernetesPrefix);
  const known = { past, live, object };
  if (live === undefined) {
    const leaseNeed =
      request.onlyMissing && object === undefined && !isPlaceInLock(past) ? "optional" : undefined;
    return { ...known, action: actionForMissing(facts, object, request), leaseNeed };
  }
  const isLater = live.modRevision > plannedAt && !(object && planned && isAsBefore(live, planned, object));
  const isAnew = object
    ? isCreatedAnew(object, past, live, facts.first)
    : live.createRevision !== past.createRevision;
  // An object that is back may have been changed by its controller since, so its last revision is not that of the undo.
  const writtenAt = object ? Math.max(live.createRevision, plannedAt + 1) : live.modRevision;
  if (isAsBefore(live, past, object)) return isLater ? { ...known, action: "create", writtenAt } : undefined;
  if (object && !isAnew && live.createRevision > plannedAt) return { ...known, action: "create", writtenAt };

  const liveObject = object && kubernetesObjectOf(live, object.prefix);
  const isChosen = request.replaced.some((start) => past.keyText.startsWith(start));
  const step = (action: UndoAction): UndoStep => ({ ...known, action, liveObject, isAnew, isChosen });
  if (liveObject && (ALWAYS_MANAGED.includes(liveObject.path) || liveObject.listsPods))
    return step("managed");
  // The plan has promised nothing for it, so its later changes don't matter.
  if (object && isAnew && !isChosen && live.createRevision <= plannedAt) return step("anew");
  if (isLater) return step("changed");
  if (isPlaceInLock(past)) return step("leased");
  const restored = restoredVersion(step("overwrite"));
  if (object && !isChosen && (restored === undefined || isHarmful(object, liveObject!)))
    return step("harmful");
  if ((isAnew || restored === undefined) && wouldRerun(past, object, request)) return step("rerun");
  const isUncertain = doubtUntil !== undefined && !isUnchangedUntil(doubtUntil, past, live);
  return { ...step("overwrite"), past: restored ?? past, isUncertain };
}

function actionForMissing(
  { past, wasDeletedLater }: KeyFacts,
  object: KubernetesObject | undefined,
  request: UndoRequest,
): UndoAction {
  if (wasDeletedLater === true) return "changed";
  // A holder whose key was deleted by mistake still has its lease, and its place.
  if (isPlaceInLock(past) && !request.onlyMissing) return "leased";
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

/** Returns what overwrites the live key; `undefined` if its status can't be kept. */
export function restoredVersion({ past, live, object, liveObject, isAnew }: UndoStep): KeyValue | undefined {
  if (object === undefined || isAnew === true || WITHOUT_STATUS.includes(object.path)) return past;
  // The phase Terminating belongs to the mark of deletion. Without that, it would close the namespace for ever.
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

/** @param object Set for an object of Kubernetes, whose status doesn't count. */
export function isAsBefore(live: KeyValue, past: KeyValue, object?: KubernetesObject): boolean {
  if (live.lease !== past.lease) return false;
  return (
    equalBytes(live.value, past.value) || (object !== undefined && differOnlyInStatus(live.value, past.value))
  );
}

/**
 * Whether an object was deleted and created again since `past`. An earlier undo does that too, but brings the same object back.
 *
 * @param first The first value of `live`; `undefined` if it is unknown.
 */
export function isCreatedAnew(
  { uid, prefix }: KubernetesObject,
  past: KeyValue,
  live: KeyValue,
  first: KeyValue | undefined,
): boolean {
  if (live.createRevision === past.createRevision) return false;
  if (uid !== undefined) return uid !== kubernetesObjectOf(live, prefix)?.uid;
  return first === undefined || !equalBytes(first.value, past.value);
}

/** Whether to overwrite a live object would mark it for deletion, or part a volume and its claim. */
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
 * Whether the key is a place in a lock or election, a worker's claim on a job, or a marker of `transact`. Once its owner has given it up, or
 * without its lease, it would only block others.
 */
function isPlaceInLock({ keyText, lease }: KeyValue): boolean {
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

export function keysText(keys: number): string {
  return keys === 1 ? "1 key" : `${keys} keys`;
}

export function namesOf(steps: readonly UndoStep[]): string {
  const names = steps.slice(0, NAMED_MAX).map(({ past }) => past.keyText);
  return [...names, ...(steps.length > NAMED_MAX ? ["…"] : [])].join(", ");
}
