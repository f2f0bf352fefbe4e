import { spareVotersOverLinks } from "@quorate/quorum";
import type { Problem } from "./advice";
import type { MachineFacts, MemberOverview, MemberState } from "./overview";
import { isShownAsVoter } from "./shown-role";
import { witnessOf } from "./witness";

/** The facts about a member that decide whether it counts for a majority. */
export type Participant = Pick<MemberOverview, "role" | "absence"> & {
  readonly id?: string;
  readonly state?:
    | (Pick<MemberState, "fault"> & {
        readonly machine?: Pick<MachineFacts, "unreached" | "witness"> | undefined;
      })
    | undefined;
};

export interface Reserve {
  readonly voters: number;
  /** The voters that would acknowledge a write now. */
  readonly up: number;
  /** How many more voters may fail. A negative number tells how many voters the majority lacks. */
  readonly spare: number;
  readonly state: "ok" | Problem["state"];
}

/** True if the member answers, can serve, and takes part in the leader's Raft. */
export function isUp({ state, absence }: Participant): boolean {
  return state !== undefined && (state.fault ?? absence) === undefined;
}

/** A broken link fails the requests of both members. If only one complains, the other has just started. */
export function canTalk(one: Participant, other: Participant): boolean {
  const misses = ({ state }: Participant, { id = "" }: Participant): boolean =>
    state?.machine?.unreached.includes(id) === true;
  return !misses(one, other) || !misses(other, one);
}

/**
 * Counts the voters that are up and can talk to each other. `faultToleranceOf` adds the other services that clients need.
 *
 * @param witness Needed if `members` leaves out what some of them have answered.
 */
export function reserveOf(members: readonly Participant[], witness = witnessOf(members)): Reserve {
  const voters = members.filter(isShownAsVoter);
  const up = voters.filter(isUp);
  const spare = spareVotersOverLinks(up, voters.length, canTalk, {
    isOpen: witness?.state === "open",
    isHalfUp: witness?.half?.every((id) => up.some((voter) => voter.id === id)) === true,
  });
  // A single voter is the operator's choice, and a warning that never ends would hide other warnings.
  const isAtRisk = up.length < voters.length || (spare === 0 && voters.length > 1);
  const state = spare < 0 ? "error" : isAtRisk ? "warning" : "ok";
  return { voters: voters.length, up: up.length, spare, state };
}

/** Returns one warning for all pairs of members that run, but can't reach each other. */
export function linkProblem(members: readonly MemberOverview[]): Problem | undefined {
  const pairs = members.flatMap((one, at) =>
    members
      .slice(at + 1)
      .filter((other) => !canTalk(one, other))
      .map((other) => `${one.name} and ${other.name}`),
  );
  if (pairs.length === 0) return undefined;
  return {
    subject: "network",
    state: "warning",
    text: `these members run, but can't reach each other: ${pairs.join("; ")}`,
    remedy: "Check the firewall between them, and that the names in their peer URLs lead to their machines.",
  };
}
