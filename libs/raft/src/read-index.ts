/**
 * Linearizable reads at the leader, by the ReadIndex method (thesis §6.4).
 *
 * A read must see every write that was acknowledged before the read began. The leader can't simply answer
 * from its state, because another leader may have been elected without its knowledge, and may have committed
 * newer writes.
 *
 * So the leader records its commit index, and sends a numbered round of heartbeats. If a quorum answers, no
 * newer leader had committed anything when the round began. The recorded index is then the *read index*: any
 * state that has applied it may answer the read.
 *
 * Only a round that *began after* the arrival of a read proves this. There is one round for reads at a time,
 * and all reads that arrive meanwhile share the next one. For example, a read that arrives while round 8 is
 * under way isn't confirmed by the responses to round 8, even if they arrive after it. It waits for the next
 * round.
 *
 * Rounds have the leader's own numbers, which rise within a term. etcd's Raft marks the heartbeats with an id
 * that the requester has made. If such an id is repeated, a late response to an old request can confirm a new
 * one. The thesis has two more ways: writing each read to the log, which costs a sync, and a lease for the
 * leader, which is safe only as long as the clocks are.
 */
import type { LogIndex, MemberId } from "./types";

/** A read that another member forwarded. `id` is that member's own number for it. */
export interface PeerRead {
  readonly member: MemberId;
  readonly id: number;
}

/** A batch of reads that are confirmed together or fail together. */
export interface ReadBatch {
  /** The ids of the leader's own reads. */
  readonly local: readonly number[];
  readonly peers: readonly PeerRead[];
}

interface ReadRound {
  readonly number: number;
  /** The read index: the commit index when the round began. */
  readonly index: LogIndex;
  readonly reads: ReadBatch;
}

/** The reads that wait at the leader: those of the round under way, and those for the next round. */
export class ReadIndexQueue {
  readonly #pendingReadsMax: number;
  #localReads: number[] = [];
  #peerReads: PeerRead[] = [];
  #roundInProgress: ReadRound | undefined;

  constructor(pendingMax: number) {
    this.#pendingReadsMax = pendingMax;
  }

  get pending(): number {
    const readsInRound =
      this.#roundInProgress === undefined
        ? 0
        : this.#roundInProgress.reads.local.length + this.#roundInProgress.reads.peers.length;
    return this.#localReads.length + this.#peerReads.length + readsInRound;
  }

  /** True if reads wait and no round is in progress. */
  get needsRound(): boolean {
    return this.#roundInProgress === undefined && this.#localReads.length + this.#peerReads.length > 0;
  }

  /** @returns False if too many reads are pending. */
  addLocal(id: number): boolean {
    if (this.pending >= this.#pendingReadsMax) return false;
    this.#localReads.push(id);
    return true;
  }

  /** @returns False if too many reads are pending. */
  addPeer(read: PeerRead): boolean {
    if (this.pending >= this.#pendingReadsMax) return false;
    this.#peerReads.push(read);
    return true;
  }

  /**
   * Moves all waiting reads into round `roundNumber`, which is about to be sent.
   *
   * @param index The current commit index.
   */
  begin(roundNumber: number, index: LogIndex): void {
    this.#roundInProgress = {
      number: roundNumber,
      index,
      reads: { local: this.#localReads, peers: this.#peerReads },
    };
    this.#localReads = [];
    this.#peerReads = [];
  }

  /**
   * Ends the current heartbeat round if a quorum has acknowledged that round or a later round, and returns
   * the confirmed reads.
   */
  confirm(quorumRound: number): { readonly index: LogIndex; readonly reads: ReadBatch } | undefined {
    const round = this.#roundInProgress;
    if (round === undefined || quorumRound < round.number) return undefined;
    this.#roundInProgress = undefined;
    return round;
  }

  /** Removes and returns all pending reads, because the leadership ended. */
  drain(): ReadBatch {
    const local = [...(this.#roundInProgress?.reads.local ?? []), ...this.#localReads];
    const peers = [...(this.#roundInProgress?.reads.peers ?? []), ...this.#peerReads];
    this.#roundInProgress = undefined;
    this.#localReads = [];
    this.#peerReads = [];
    return { local, peers };
  }
}
