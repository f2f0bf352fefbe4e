import type { AdmissionDelay, LeaderRefusal, UnusableDataReason } from "../advice";
import type { AdmissionRequest, StartInput, RequestedRole, AdmissionVerdict } from "../inputs";
import { findLeader, isClusterFailedOver, isClusterRecovered, isFromLeader } from "../observations";
import { hasRequestedId, lineageOf } from "../record";
import { ask, refuse, wait, write, type Step } from "../step";
import { startFirstRun } from "./first-run";

export type AdmissionOutcome =
  | Extract<AdmissionVerdict, { kind: "granted" }>
  | { readonly kind: "refused"; readonly verdict: LeaderRefusal }
  /** The leader has not decided yet. `step` is what the member does meanwhile: make a query, or wait. */
  | { readonly kind: "pending"; readonly step: Step };

/**
 * Whether a member with an empty directory must ask the leader for a new member id. Such a member must never
 * bootstrap a cluster, or reuse an id that it had before.
 */
export function needsNewId(startInput: StartInput): boolean {
  return startInput.flags.mustJoin || hasAbandonedFormerId(startInput);
}

/**
 * Whether the disk shows that the member has given up its former id, and so needs a new one. Unlike
 * {@link needsNewId}, this ignores the flags.
 */
export function hasAbandonedFormerId({ directory: { hasQuarantined, record } }: StartInput): boolean {
  return (
    hasQuarantined === true || hasRequestedId(record.membership) || record.addresses.rejoin !== undefined
  );
}

/**
 * Picks a random member id, and asks the leader until the leader has added that id as a learner.
 *
 * @param clusterId The id of the cluster to join. It is known if a member has run in this directory before.
 */
export function joinUnderNewId(
  startInput: StartInput,
  clusterId = startInput.flags.explicitIds?.clusterId,
): Step {
  const { directory, randomIds } = startInput;
  const { record } = directory;
  const id = findStoredId(startInput);
  if (id === undefined)
    return directory.contents === "unused-log"
      ? { kind: "quarantine", part: "data", warning: { kind: "unused-log-quarantined" } }
      : write({ ...record, membership: { state: "joining", memberId: randomIds.memberId } });
  const outcome = requestAdmission(startInput, "admission", {
    id,
    requestedRole: chooseRequestedRole(startInput),
    clusterId,
  });
  if (outcome.kind === "pending") return outcome.step;
  if (outcome.kind === "refused")
    return {
      ...refuse({ kind: "admission-refused", verdict: outcome.verdict }),
      record: { ...record, membership: { state: "blank" } },
    };
  return startFirstRun(
    startInput,
    { memberId: id, clusterId: outcome.clusterId, origin: "joined" },
    "admitted",
  );
}

/** Returns the member id that an earlier step has stored in this directory, unless a new one is needed. */
function findStoredId({ directory: { record }, responses: { admission } }: StartInput): bigint | undefined {
  const { membership, directoryId } = record;
  if (membership.state !== "joining" && membership.state !== "admitted") return undefined;
  // A member record in the state "admitted" lacks a directory id only if files were lost. The member may then
  // have voted under the stored member id already, and must not reuse that id.
  if (membership.state === "admitted" && directoryId === undefined) return undefined;
  const isRemoved = admission?.kind === "expired" && admission.requestedId === membership.memberId;
  return isRemoved ? undefined : membership.memberId;
}

/** Returns the role for which this member asks the leader. */
export function chooseRequestedRole(startInput: StartInput): RequestedRole {
  const { flags, directory, network } = startInput;
  const { addresses, membership } = directory.record;
  const isRejoining = addresses.rejoin !== undefined;
  // A cluster that a recovery created begins with a single voter, so its former members should return as
  // voters.
  if (["return", "voter"].includes(flags.requestedRole) && (isRejoining || isClusterRecovered(startInput))) {
    // When a separate raft-node quarantines its data, its member record is moved away too. So only the
    // presence of quarantined data shows that it was a member.
    const wasMember =
      isRejoining ||
      membership.state === "active" ||
      (flags.isSeparateNode && directory.hasQuarantined === true) ||
      flags.requestedRole === "return";
    // After a site failover, a former member returns as a standby, even if the operator has removed it since.
    // The member is at the site that failed, and that site should not get a vote back.
    return wasMember && isClusterFailedOver(startInput) ? "standby" : "voter";
  }
  return network?.isFromIncomingConnection === true ? "return" : flags.requestedRole;
}

/**
 * Asks the leader to add this member to the cluster. With `queryKind` set to "dryRun", only asks whether the
 * leader would do so.
 *
 * @param dataProblem Why the member gives up the data that it still has. It is only used for log messages.
 */
export function requestAdmission(
  { responses, directory }: StartInput,
  queryKind: "admission" | "dryRun",
  request: AdmissionRequest,
  dataProblem?: UnusableDataReason,
): AdmissionOutcome {
  const pendingOutcome = (step: Step): AdmissionOutcome => ({ kind: "pending", step });
  const delayedOutcome = (delay: AdmissionDelay): AdmissionOutcome =>
    pendingOutcome(wait({ kind: "admission", delay, ...(dataProblem && { dataProblem }) }));
  if (responses.notices === undefined) return pendingOutcome(ask({ about: "notices" }));
  const { id, clusterId } = request;
  const leaderLookup = findLeader(
    responses.notices,
    clusterId === undefined ? undefined : lineageOf(directory.record, clusterId),
  );
  if (leaderLookup.kind !== "leader")
    return delayedOutcome({ ...leaderLookup, seesOtherLeader: responses.notices.some(isFromLeader) });
  const admissionVerdict = responses.admission?.requestedId === id ? responses.admission : undefined;
  const verdict = queryKind === "dryRun" ? responses.dryRun : admissionVerdict;
  if (verdict === undefined)
    return pendingOutcome(ask({ about: queryKind, leader: leaderLookup.notice, request }));
  if (verdict.kind === "wait") return delayedOutcome({ kind: "leader-waits", why: verdict.why });
  return verdict.kind === "granted" ? verdict : { kind: "refused", verdict };
}
