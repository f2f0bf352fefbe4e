import type { AdmissionDelay, LeaderRefusal, Unfitness } from "../advice";
import type { AdmissionRequest, Facts, RequestedRole, Verdict } from "../facts";
import { findLeader, isClusterFailedOver, isClusterRecovered, isFromLeader } from "../observations";
import { hasAskedForId, lineageOf } from "../record";
import { ask, refuse, wait, write, type Step } from "../step";
import { firstRun } from "./first-run";

export type AdmissionOutcome =
  | Extract<Verdict, { kind: "granted" }>
  | { readonly kind: "refused"; readonly verdict: LeaderRefusal }
  /** `step` asks a question, or waits. */
  | { readonly kind: "pending"; readonly step: Step };

/** Whether an empty directory must ask the leader for a new id. It must never found a cluster, or take an id that it had before. */
export function needsNewId(facts: Facts): boolean {
  return facts.flags.mustJoin || hasLeftFormerId(facts);
}

/** Like {@link needsNewId}, but by what is on the disk alone. */
export function hasLeftFormerId({ folder: { hasQuarantined, record } }: Facts): boolean {
  return hasQuarantined === true || hasAskedForId(record.membership) || record.addresses.rejoin !== undefined;
}

/**
 * Draws a member id, and asks the leader until it has admitted that as a learner.
 *
 * @param clusterId The cluster in which a member has run in this directory.
 */
export function joinUnderNewId(facts: Facts, clusterId = facts.flags.givenIds?.clusterId): Step {
  const { folder, drawn } = facts;
  const { record } = folder;
  const id = usableId(facts);
  if (id === undefined)
    return folder.contents === "unused-log"
      ? { kind: "quarantine", part: "data", note: { kind: "unused-log-quarantined" } }
      : write({ ...record, membership: { state: "joining", memberId: drawn.memberId } });
  const outcome = askLeader(facts, "admission", { id, requestedRole: requestedRoleOf(facts), clusterId });
  if (outcome.kind === "pending") return outcome.step;
  if (outcome.kind === "refused")
    return {
      ...refuse({ kind: "admission-refused", verdict: outcome.verdict }),
      record: { ...record, membership: { state: "blank" } },
    };
  return firstRun(facts, { memberId: id, clusterId: outcome.clusterId, origin: "joined" }, "admitted");
}

/** Returns the id that this directory has drawn earlier, unless it must draw another one. */
function usableId({ folder: { record }, heard: { admission } }: Facts): bigint | undefined {
  const { membership, directoryId } = record;
  if (membership.state !== "joining" && membership.state !== "admitted") return undefined;
  // An admitted record without a directory id has lost files. So the member may have voted under this id already.
  if (membership.state === "admitted" && directoryId === undefined) return undefined;
  const isRemoved = admission?.kind === "expired" && admission.askedId === membership.memberId;
  return isRemoved ? undefined : membership.memberId;
}

export function requestedRoleOf(facts: Facts): RequestedRole {
  const { flags, folder, network } = facts;
  const { addresses, membership } = folder.record;
  const isRejoining = addresses.rejoin !== undefined;
  // A recovered cluster begins with one voter, and wants its former members back.
  if (["return", "voter"].includes(flags.requestedRole) && (isRejoining || isClusterRecovered(facts))) {
    // A quarantine takes the whole record of a separate raft-node, so only the quarantined directory shows that it was a member.
    const wasMember =
      isRejoining ||
      membership.state === "active" ||
      (flags.isSeparateNode && folder.hasQuarantined === true) ||
      flags.requestedRole === "return";
    // A former member that the operator has removed since a failover must not take a vote back to the lost site.
    return wasMember && isClusterFailedOver(facts) ? "standby" : "voter";
  }
  return network?.hasCalled === true ? "return" : flags.requestedRole;
}

/** @param unfitness Why the member gives up the data that it still has, for the log. */
export function askLeader(
  { heard, folder }: Facts,
  about: "admission" | "dryRun",
  request: AdmissionRequest,
  unfitness?: Unfitness,
): AdmissionOutcome {
  const pending = (step: Step): AdmissionOutcome => ({ kind: "pending", step });
  const delayed = (delay: AdmissionDelay): AdmissionOutcome =>
    pending(wait({ kind: "admission", delay, ...(unfitness && { unfitness }) }));
  if (heard.notices === undefined) return pending(ask({ about: "notices" }));
  const { id, clusterId } = request;
  const leader = findLeader(
    heard.notices,
    clusterId === undefined ? undefined : lineageOf(folder.record, clusterId),
  );
  if (leader.kind !== "leader")
    return delayed({ ...leader, hearsOtherLeader: heard.notices.some(isFromLeader) });
  const verdict =
    about === "dryRun" ? heard.dryRun : heard.admission?.askedId === id ? heard.admission : undefined;
  if (verdict === undefined) return pending(ask({ about, leader: leader.notice, request }));
  if (verdict.kind === "wait") return delayed({ kind: "leader-waits", why: verdict.why });
  return verdict.kind === "granted" ? verdict : { kind: "refused", verdict };
}
