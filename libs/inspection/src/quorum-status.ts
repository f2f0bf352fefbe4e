import { faultToleranceOverLinks } from "@quorate/quorum";
import type { Problem } from "./advice";
import type { MachineFacts, MemberOverview, MemberState } from "./overview";
import { isShownAsVoter } from "./shown-role";
import { summarizeWitness } from "./witness";

/** The fields of a member that decide whether it counts towards a quorum. */
export type QuorumMember = Pick<MemberOverview, "role" | "absence"> & {
  readonly id?: string;
  readonly state?:
    | (Pick<MemberState, "fault"> & {
        readonly machine?: Pick<MachineFacts, "unreached" | "witness"> | undefined;
      })
    | undefined;
};

/** How many voters are up, and how far the cluster is from losing its quorum. */
export interface QuorumStatus {
  readonly voters: number;
  /** The voters that would acknowledge a write now. */
  readonly up: number;
  /** How many more voters may fail. If negative, that many voters are missing for a quorum. */
  readonly margin: number;
  readonly state: "ok" | Problem["state"];
}

/** Returns true if the member responds, can serve requests, and acknowledges the leader's writes. */
export function isUp({ state, absence }: QuorumMember): boolean {
  return state !== undefined && (state.fault ?? absence) === undefined;
}

/**
 * Returns whether the network link between two members works. The link counts as broken only if both members
 * report each other as unreachable. If only one member reports that, the other member has just started.
 */
export function canReachEachOther(a: QuorumMember, b: QuorumMember): boolean {
  const reportsUnreachable = ({ state }: QuorumMember, { id = "" }: QuorumMember): boolean =>
    state?.machine?.unreached.includes(id) === true;
  return !reportsUnreachable(a, b) || !reportsUnreachable(b, a);
}

/**
 * Counts the voters that are up and can reach each other, and computes how many more voters may fail. Only
 * voters are considered here: `assessFaultTolerance` also considers gateways, fan-outs and brokers.
 *
 * @param witness The state of the witness. Needed if `members` omits the members' reports about it.
 */
export function assessQuorum(
  members: readonly QuorumMember[],
  witness = summarizeWitness(members),
): QuorumStatus {
  const voters = members.filter(isShownAsVoter);
  const votersUp = voters.filter(isUp);
  const tolerableFailures = faultToleranceOverLinks(votersUp, voters.length, canReachEachOther, {
    isOpen: witness?.state === "open",
    isHalfUp: witness?.half?.every((id) => votersUp.some((voter) => voter.id === id)) === true,
  });
  // A single-voter cluster gets no warning: that size is the operator's choice, and a permanent warning would
  // hide other warnings.
  const isAtRisk = votersUp.length < voters.length || (tolerableFailures === 0 && voters.length > 1);
  const state = tolerableFailures < 0 ? "error" : isAtRisk ? "warning" : "ok";
  return { voters: voters.length, up: votersUp.length, margin: tolerableFailures, state };
}

/** Returns one warning for all pairs of members that run, but can't reach each other. */
export function linkProblem(members: readonly MemberOverview[]): Problem | undefined {
  const disconnectedPairs = members.flatMap((member, index) =>
    members
      .slice(index + 1)
      .filter((other) => !canReachEachOther(member, other))
      .map((other) => `${member.name} and ${other.name}`),
  );
  if (disconnectedPairs.length === 0) return undefined;
  return {
    subject: "network",
    state: "warning",
    text: `these members run, but can't reach each other: ${disconnectedPairs.join("; ")}`,
    remedy: "Check the firewall between them, and that the names in their peer URLs lead to their machines.",
  };
}
