import type { Message } from "../message";
import type { PeerStatus } from "../status";
import type { LogRetention } from "../snapshot/log-compaction";
import type { Configuration, EntryType, LogIndex, MemberId, Role, StateView, Term } from "../types";
import type { LeaderWitnessPolicy } from "./leader-witness-policy";

/** Entry types that a client of the core may propose. */
export type ProposalType = Exclude<EntryType, "empty">;

/** The behaviour of a member in one role. Each object is used for one period in that role. */
export interface RoleBehaviour {
  readonly role: Role;
  readonly leader: MemberId | undefined;
  readonly established: boolean;
  readonly pendingReads: number;
  readonly peers: readonly PeerStatus[];
  /** Decides about claims and renewals of the witness. Only a leader with a witness has one. */
  readonly witnessPolicy?: LeaderWitnessPolicy | undefined;

  /** Called once, after the role has started. From here on, it may change to another role. */
  enter(): void;
  tick(): void;
  /**
   * Handles a message of the current term that is not a vote request. A pre-candidate also gets granted
   * pre-votes here.
   */
  receive(from: MemberId, message: Message): void;
  propose(id: number, expectedTerm: Term, data: Uint8Array, type: ProposalType): void;
  transferLeadership(id: number, to: MemberId): void;
  read(id: number): void;
  /** Called when more writes have become durable. */
  persisted(): void;
  /** A new configuration was applied and replaced `from`. */
  reconfigured(from: Configuration): void;
  /** The witness has confirmed a claim, so fewer members may be a quorum now. */
  claimConfirmed(): void;
  /** Messages to `member` were lost. */
  unreachable(member: MemberId): void;
  /** Called when `member` has restarted. */
  restarted(member: MemberId): void;
  /** A view of the state is open for `to`. */
  snapshotOpened(to: MemberId, transfer: number, at: StateView): void;
  /** A view of the state was closed. */
  snapshotClosed(to: MemberId, transfer: number): void;
  /** Limits how much of the log may be removed, for the sake of other members. */
  readonly logRetention: LogRetention;
  /** A snapshot has replaced the state. */
  snapshotInstalled(index: LogIndex): void;
  /** The turn ends: sends the messages for all inputs of the turn. */
  flush(): void;
  /** The role ends. The member may already be in a new term. */
  leave(): void;
}

/** Changes of role. Each is possible from every role. */
export interface Transitions {
  /**
   * Becomes a follower.
   *
   * @param term The current term or a newer one.
   */
  follow(term: Term, leader: MemberId | undefined): void;
  /** Starts a pre-vote. */
  preCampaign(): void;
  /**
   * Enters the next term and asks for votes.
   *
   * @param transfer True if the leader asked this member to campaign.
   */
  campaign(transfer: boolean): void;
  lead(): void;
}
