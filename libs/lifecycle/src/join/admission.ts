import type { AdmissionDelay, LeaderRefusal, UnusableDataReason } from "../advice";
import type { AdmissionRequest, StartInput, RequestedRole, AdmissionVerdict } from "../inputs";
import { findLeader, isClusterFailedOver, isClusterRecovered, isFromLeader } from "../observations";
import { hasRequestedId, lineageOf } from "../record";
import { ask, refuse, wait, write, type Step } from "../step";
import { startFirstRun } from "./first-run";

export type AdmissionOutcome =
  | Extract<AdmissionVerdict, { kind: "granted" }>
  | { readonly kind: "refused"; readonly verdict: LeaderRefusal }
  /** The leader has not decided yet. `step` makes a query, or waits. */
  | { readonly kind: "pending"; readonly step: Step };

/**
 * Whether an empty directory must ask the leader for a new id. It must never bootstrap a cluster, or take an
 * id that it had before.
 */
export function needsNewId(input: StartInput): boolean {
  return input.flags.mustJoin || hasAbandonedFormerId(input);
}

/** Like {@link needsNewId}, but judged only by what is on the disk. */
export function hasAbandonedFormerId({ directory: { hasQuarantined, record } }: StartInput): boolean {
  return (
    hasQuarantined === true || hasRequestedId(record.membership) || record.addresses.rejoin !== undefined
  );
}

/**
 * Picks a random member id, and asks the leader until it has admitted that id as a learner.
 *
 * @param clusterId The cluster in which a member has run in this directory.
 */
export function joinUnderNewId(input: StartInput, clusterId = input.flags.explicitIds?.clusterId): Step {
  const { directory, randomIds } = input;
  const { record } = directory;
  const id = findStoredId(input);
  if (id === undefined)
    return directory.contents === "unused-log"
      ? { kind: "quarantine", part: "data", warning: { kind: "unused-log-quarantined" } }
      : write({ ...record, membership: { state: "joining", memberId: randomIds.memberId } });
  const outcome = requestAdmission(input, "admission", {
    id,
    requestedRole: chooseRequestedRole(input),
    clusterId,
  });
  if (outcome.kind === "pending") return outcome.step;
  if (outcome.kind === "refused")
    return {
      ...refuse({ kind: "admission-refused", verdict: outcome.verdict }),
      record: { ...record, membership: { state: "blank" } },
    };
  return startFirstRun(input, { memberId: id, clusterId: outcome.clusterId, origin: "joined" }, "admitted");
}

/** Returns the member id that an earlier step has stored in this directory, unless a new one is needed. */
function findStoredId({ directory: { record }, responses: { admission } }: StartInput): bigint | undefined {
  const { membership, directoryId } = record;
  if (membership.state !== "joining" && membership.state !== "admitted") return undefined;
  // An admitted record without a directory id has lost files. So the member may have voted under this id
  // already.
  if (membership.state === "admitted" && directoryId === undefined) return undefined;
  const isRemoved = admission?.kind === "expired" && admission.requestedId === membership.memberId;
  return isRemoved ? undefined : membership.memberId;
}

/** Returns the role for which this member asks the leader. */
export function chooseRequestedRole(input: StartInput): RequestedRole {
  const { flags, directory, network } = input;
  const { addresses, membership } = directory.record;
  const isRejoining = addresses.rejoin !== undefined;
  // A recovered cluster begins with one voter, and wants its former members back.
  if (["return", "voter"].includes(flags.requestedRole) && (isRejoining || isClusterRecovered(input))) {
    // A quarantine takes the whole record of a separate raft-node, so only the quarantined directory shows
    // that it was a member.
    const wasMember =
      isRejoining ||
      membership.state === "active" ||
      (flags.isSeparateNode && directory.hasQuarantined === true) ||
      flags.requestedRole === "return";
    // A former member that the operator has removed since a failover must not take a vote back to the lost
    // site.
    return wasMember && isClusterFailedOver(input) ? "standby" : "voter";
  }
  return network?.isFromIncomingConnection === true ? "return" : flags.requestedRole;
}

/**
 * Asks the leader for admission, or for a dry run of it.
 *
 * @param dataProblem Why the member gives up the data that it still has, for the log.
 */
export function requestAdmission(
  { responses, directory }: StartInput,
  about: "admission" | "dryRun",
  request: AdmissionRequest,
  dataProblem?: UnusableDataReason,
): AdmissionOutcome {
  const pending = (step: Step): AdmissionOutcome => ({ kind: "pending", step });
  const delayed = (delay: AdmissionDelay): AdmissionOutcome =>
    pending(wait({ kind: "admission", delay, ...(dataProblem && { dataProblem }) }));
  if (responses.notices === undefined) return pending(ask({ about: "notices" }));
  const { id, clusterId } = request;
  const leader = findLeader(
    responses.notices,
    clusterId === undefined ? undefined : lineageOf(directory.record, clusterId),
  );
  if (leader.kind !== "leader")
    return delayed({ ...leader, seesOtherLeader: responses.notices.some(isFromLeader) });
  const admissionVerdict = responses.admission?.requestedId === id ? responses.admission : undefined;
  const verdict = about === "dryRun" ? responses.dryRun : admissionVerdict;
  if (verdict === undefined) return pending(ask({ about, leader: leader.notice, request }));
  if (verdict.kind === "wait") return delayed({ kind: "leader-waits", why: verdict.why });
  return verdict.kind === "granted" ? verdict : { kind: "refused", verdict };
}
