import { membersOf, quorumValue, type Claims } from "@quorate/quorum";
import type { Configuration, LogIndex, MemberId } from "../types";
import type { InflightLimits } from "./inflights";
import { Peer } from "./peer";

/**
 * Tracks the progress of all members that a leader replicates to. Computes the match index and the heartbeat
 * round that a quorum, including the leader, has reached.
 */
export class Tracker {
  readonly #leaderId: MemberId;
  readonly #limits: InflightLimits;
  readonly #peers = new Map<MemberId, Peer>();
  /** Removed members, each with the tick at which the leader stops sending to it. */
  readonly #removedPeers = new Map<MemberId, number>();
  #configuration: Configuration;

  constructor(
    self: MemberId,
    configuration: Configuration,
    limits: InflightLimits,
    next: LogIndex,
    private readonly claims?: Claims<MemberId>,
  ) {
    this.#leaderId = self;
    this.#limits = limits;
    this.#configuration = configuration;
    this.#addPeers(next, 0);
  }

  /** All members to replicate to, including removed ones that still get messages. */
  get peers(): ReadonlyMap<MemberId, Peer> {
    return this.#peers;
  }

  /** Returns the progress of a member, or `undefined` if the leader doesn't replicate to that member. */
  peer(member: MemberId): Peer | undefined {
    return this.#peers.get(member);
  }

  /** The peers that are still members. */
  get members(): ReadonlyMap<MemberId, Peer> {
    if (this.#removedPeers.size === 0) return this.#peers;
    return new Map([...this.#peers].filter(([member]) => !this.#removedPeers.has(member)));
  }

  /**
   * Counts majorities in a new configuration from now on. Removed members don't count any more, but still get
   * messages until `leaveAt`, so that they learn of their removal. A removed member that needs a snapshot is
   * dropped at once.
   *
   * @param round The newest round. Check-quorum treats it as answered by new members, because they had no
   *   time to answer one.
   */
  reconfigure(configuration: Configuration, next: LogIndex, round: number, leaveAt: number): void {
    this.#configuration = configuration;
    const members = membersOf(configuration);
    for (const [member, { progress }] of this.#peers) {
      if (members.includes(member) || this.#removedPeers.has(member)) continue;
      if (progress.state === "snapshot") this.#peers.delete(member);
      else this.#removedPeers.set(member, leaveAt);
    }
    this.#addPeers(next, round);
  }

  /** Counts one tick for all peers, and drops removed members whose grace period is over. */
  tick(tick: number): void {
    for (const peer of this.#peers.values()) peer.tick();
    for (const [member, dropAtTick] of this.#removedPeers) {
      if (tick < dropAtTick) continue;
      this.#removedPeers.delete(member);
      this.#peers.delete(member);
    }
  }

  /**
   * Returns the last index that a quorum holds durably.
   *
   * @param durable The leader's own durable index, not its last index.
   */
  quorumMatch(durable: LogIndex): LogIndex {
    return this.#valueReachedByQuorum(durable, (peer) => peer.match) as LogIndex;
  }

  /**
   * Returns the newest heartbeat round that a quorum has acknowledged. Infinity if the leader is the only
   * voter.
   */
  quorumRound(): number {
    return this.#valueReachedByQuorum(Infinity, (peer) => peer.ackedRound);
  }

  /** Like `quorumRound`, but counts `assumedRound` for new members. */
  quorumActiveRound(): number {
    return this.#valueReachedByQuorum(Infinity, (peer) => peer.activeRound);
  }

  /** Returns the other voter with the longest matching log that needs no snapshot, if there is one. */
  mostCaughtUpVoter(): MemberId | undefined {
    let bestVoter: MemberId | undefined;
    for (const member of this.#configuration.incoming) {
      const progress = this.#peers.get(member)?.progress;
      if (progress === undefined || progress.state === "snapshot") continue;
      if (bestVoter === undefined || progress.match > this.#peers.get(bestVoter)!.match) bestVoter = member;
    }
    return bestVoter;
  }

  #valueReachedByQuorum(ownValue: number, valueOf: (peer: Peer) => number): number {
    const valueOfMember = (member: MemberId): number => {
      if (member === this.#leaderId) return ownValue;
      const peer = this.#peers.get(member);
      return peer === undefined ? 0 : valueOf(peer);
    };
    return quorumValue(this.#configuration, valueOfMember, this.claims);
  }

  #addPeers(next: LogIndex, round: number): void {
    for (const member of membersOf(this.#configuration)) {
      if (member === this.#leaderId) continue;
      if (!this.#peers.has(member)) this.#peers.set(member, new Peer(this.#limits, next, round));
      this.#removedPeers.delete(member);
    }
  }
}
