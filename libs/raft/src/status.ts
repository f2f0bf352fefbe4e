import type { Claims } from "@quorate/quorum";
import type { Progress } from "./tracker/peer";
import type { Configuration, EntryId, LogIndex, MemberId, WitnessObjectState, Role, Term } from "./types";

/** A copy of a member's status, for the shell and for tests. The core itself does not read it. */
export interface RaftStatus {
  readonly memberId: MemberId;
  readonly role: Role;
  readonly term: Term;
  readonly vote: MemberId | undefined;
  readonly leader: MemberId | undefined;
  /** True for a leader that has committed an entry of its own term. */
  readonly established: boolean;
  readonly last: EntryId;
  /** The last entry that was removed from the log. */
  readonly compacted: LogIndex;
  /** The index up to which the log is on disk. */
  readonly durable: LogIndex;
  readonly commit: LogIndex;
  /** The newest entry that this member may report to other members as committed. */
  readonly committed: EntryId;
  readonly applied: LogIndex;
  /** False: the applied state is corrupt or being replaced, and must not be read. */
  readonly isStateIntact: boolean;
  /**
   * The newest entry that the log has lost. The member is in repair mode until its log is as complete as
   * before.
   */
  readonly repairUntil: EntryId | undefined;
  /** The applied configuration. */
  readonly configuration: Configuration;
  /** Leader only: the target of a transfer in progress. */
  readonly transferee: MemberId | undefined;
  /** The number of reads that wait for a heartbeat round or for the leader's response. */
  readonly pendingReads: number;
  /** The number of appends that were dropped because an entry did not match its chain hash. */
  readonly corruptAppends: number;
  /** Leader only: all other members. */
  readonly peers: readonly PeerStatus[];
  /** Only at a leader that has, or has had, a witness. */
  readonly witness?: WitnessStatus | undefined;
}

export interface WitnessStatus {
  /** The state of the incoming voters' witness object, if they have one. */
  readonly object: WitnessObjectState["kind"] | undefined;
  /** The confirmed witness claims that this leader counts in its quorums. */
  readonly claims: Claims<MemberId>;
  /**
   * The members that have announced their shutdown, possibly including the leader. Such members may still
   * seem active.
   */
  readonly stopping: readonly MemberId[];
  /**
   * Whether every voter has durably stored the current voter set and witness object, and so would use them
   * after a crash. Earlier witness objects can then be deleted.
   *
   * If the current object is also unclaimed, the cluster survives the loss of either half of the voters. That
   * requires that the remaining half can apply entries, which the leader's Raft core can't know.
   */
  readonly isChangeFinished: boolean;
  /**
   * Whether the witness object should be renewed: the I/O layer then creates a new object, and proposes it
   * for the same voters.
   */
  readonly isRenewalDue: boolean;
}

export interface PeerStatus {
  readonly member: MemberId;
  readonly state: Progress["state"];
  readonly match: LogIndex;
  readonly next: LogIndex;
  /**
   * True if nothing can be sent until a probe gets its response, or until the flow-control window has room.
   */
  readonly paused: boolean;
  /** The number of unanswered messages to the member. */
  readonly inflight: number;
  /** True if the member has answered a message that was sent within the last election timeout. */
  readonly active: boolean;
}
