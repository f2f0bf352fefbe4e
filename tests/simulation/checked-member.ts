import type { EntryId, MemberId, Term } from "@quorate/raft";
import type { RaftNode } from "../../services/raft-node/src/raft-node";
import type { AppliedState } from "../../services/raft-node/src/disk/applied-state";
import type { Clock } from "@quorate/base";

/** The term of a candidate and the end of its log, from its vote request. */
export interface Campaign {
  readonly term: Term;
  readonly end: EntryId;
}

/** The part of a simulated member that the checkers use. See `SimulatedMember`. */
export interface CheckedMember {
  readonly id: MemberId;
  readonly name: string;
  readonly node: RaftNode | undefined;
  readonly state: AppliedState | undefined;
  readonly clock: Pick<Clock, "now">;
  readonly isPaused: boolean;
  readonly isRepairing: boolean;
  readonly campaign: Campaign | undefined;
  readonly logEnd: EntryId;
  hasEntry(entry: EntryId): boolean;
  mayHaveVoted(candidate: MemberId, term: number): boolean;
}
