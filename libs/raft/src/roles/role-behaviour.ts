import type { Message } from "../message";
import type { PeerStatus } from "../status";
import type { LogRetention } from "../snapshot/log-compaction";
import type { Configuration, EntryType, LogIndex, MemberId, Role, StateView, Term } from "../types";
import type { LeaderWitnessPolicy } from "./leader-witness-policy";

/** Entry types that a client of the core may propose. */
export type ProposalType = Exclude<EntryType, "empty">;

/** The behaviour of a member in one Raft role. A new object is created at each role change. */
export interface RoleBehaviour {
  readonly role: Role;
  readonly leader: MemberId | undefined;
  /** True for a leader that has committed an entry of its own term. */
  readonly established: boolean;
  readonly pendingReads: number;
  readonly peers: readonly PeerStatus[];
  /** Decides when to claim or renew the witness object. Set only on a leader whose cluster has a witness. */
  readonly witnessPolicy?: LeaderWitnessPolicy | undefined;

  /**
   * Called once, after the member has taken on this role. From this call on, the role may trigger a
   * transition to another role.
   */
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
  /** Called when the shell (the I/O layer) has opened a snapshot to send to the member `to`. */
  snapshotOpened(to: MemberId, transfer: number, at: StateView): void;
  /** Called when the I/O layer has closed the snapshot for the member `to`. */
  snapshotClosed(to: MemberId, transfer: number): void;
  /** The log entries that other members still need, and that compaction should keep. */
  readonly logRetention: LogRetention;
  /** A snapshot has replaced the state. */
  snapshotInstalled(index: LogIndex): void;
  /** Called at the end of an event loop turn. Sends the messages for all inputs of that turn. */
  flush(): void;
  /** The role ends. The member may already be in a new term. */
  leave(): void;
}

/** The transitions between Raft roles. Each transition is possible from every role. */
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
