import type { Clock, Instant } from "@quorate/base";
import { majorityOf } from "@quorate/quorum";
import type { Configuration, Envelope, MemberId, Message } from "@quorate/raft";
import { DelayedMessages, type PeerSender } from "./delayed-messages";

export interface HeartbeatThrottleOptions {
  readonly memberId: MemberId;
  /**
   * A heartbeat goes first only to the quickest followers. If they haven't answered after this many
   * milliseconds, it goes to the other followers as well.
   */
  readonly delayMs: number;
  /** Every member gets a heartbeat at least this often, in milliseconds. */
  readonly heartbeatMs: number;
}

/** How quickly a member answers heartbeats. */
class PeerLatency {
  /** When the oldest unanswered heartbeat was sent to this member. */
  waitingSince: Instant | undefined;
  /** When the last heartbeat was sent to this member. */
  sentAt: Instant = -Infinity;
  lastAckedRound = 0;
  /** The moving average of the member's response time. `undefined` until the first response. */
  #averageMs: number | undefined;

  /** Returns the expected response time in milliseconds. It grows while a heartbeat is unanswered. */
  expectedMs(now: Instant): number {
    return Math.max(this.#averageMs ?? 0, this.waitingSince === undefined ? 0 : now - this.waitingSince);
  }

  recordSent(now: Instant): void {
    this.sentAt = now;
    this.waitingSince ??= now;
  }

  recordResponse(round: number, now: Instant): void {
    this.lastAckedRound = Math.max(this.lastAckedRound, round);
    if (this.waitingSince === undefined) return;
    const tookMs = now - this.waitingSince;
    this.#averageMs =
      this.#averageMs === undefined ? tookMs : this.#averageMs + (tookMs - this.#averageMs) / 8;
    this.waitingSince = undefined;
  }
}

/**
 * Sends fewer heartbeats while linearizable reads are frequent. Each such read needs a round of heartbeats,
 * but only a majority must answer it. So the round goes at once only to the quickest followers that make a
 * majority with the leader. The other followers get it if those take long, or if they have had no heartbeat
 * for a while. To Raft, a heartbeat that was delayed or dropped looks like a late or lost message.
 */
export class HeartbeatThrottle {
  readonly #latencies = new Map<MemberId, PeerLatency>();
  readonly #delayedHeartbeats: DelayedMessages;
  /** The other voters. If this is empty, no heartbeat is delayed. */
  #otherVoters: readonly MemberId[] = [];
  /** How many other voters must acknowledge a heartbeat to form a majority with this member. */
  #acksNeeded = 0;

  constructor(
    private readonly options: HeartbeatThrottleOptions,
    private readonly dependencies: { readonly clock: Clock; readonly peers: PeerSender },
  ) {
    const { clock, peers } = dependencies;
    this.#delayedHeartbeats = new DelayedMessages(options.delayMs, clock, {
      send: (dueHeartbeats) => {
        for (const { to } of dueHeartbeats) this.#latencyOf(to).recordSent(clock.now());
        peers.send(dueHeartbeats);
      },
    });
  }

  /**
   * Sets the configuration. In a joint configuration, and if this member is not a voter, no heartbeat is
   * delayed.
   */
  setConfiguration({ incoming, outgoing }: Configuration): void {
    const { memberId } = this.options;
    const canThrottle = outgoing.length === 0 && incoming.includes(memberId);
    this.#otherVoters = canThrottle ? incoming.filter((id) => id !== memberId) : [];
    this.#acksNeeded = majorityOf(incoming.length) - 1; // the leader itself counts towards the majority
  }

  send(envelopes: readonly Envelope[]): void {
    const { clock, peers } = this.dependencies;
    const heartbeats = envelopes.filter(({ message }) => message.kind === "heartbeat");
    if (heartbeats.length === 0 || this.#otherVoters.length === 0) return peers.send(envelopes);
    const now = clock.now();
    const quickestVoters = this.#quickestVoters(now);
    const envelopesToSend = envelopes.filter((envelope) => {
      const { to, message } = envelope;
      if (message.kind !== "heartbeat") return true;
      const latency = this.#latencyOf(to);
      const isRegularHeartbeatDue = now - latency.sentAt >= this.options.heartbeatMs / 2;
      // A heartbeat that travels with another message to the same member costs next to nothing.
      const isOnlyMessageToPeer = !envelopes.some((other) => other.to === to && other !== envelope);
      if (isOnlyMessageToPeer && !isRegularHeartbeatDue && !quickestVoters.includes(to)) {
        this.#delayedHeartbeats.delay(envelope);
        return false;
      }
      this.#delayedHeartbeats.drop((delayed) => delayed.to === to);
      latency.recordSent(now);
      return true;
    });
    if (envelopesToSend.length > 0) peers.send(envelopesToSend);
  }

  /**
   * Updates the sender's latency from its heartbeat responses. Called for all messages from other members.
   */
  onMessages(from: MemberId, messages: readonly Message[]): void {
    for (const message of messages) {
      if (message.kind !== "heartbeat-response") continue;
      this.#latencyOf(from).recordResponse(message.round, this.dependencies.clock.now());
      this.#delayedHeartbeats.drop(
        ({ message: delayed }) => delayed.kind === "heartbeat" && this.#isRoundAckedByMajority(delayed.round),
      );
    }
  }

  /**
   * Drops the delayed heartbeats. A member must not send heartbeats for a term that is over, or after it has
   * stopped.
   */
  clear(): void {
    this.#delayedHeartbeats.clear();
  }

  #quickestVoters(now: Instant): readonly MemberId[] {
    const expectedLatencyMs = (member: MemberId): number => this.#latencyOf(member).expectedMs(now);
    return [...this.#otherVoters]
      .sort((a, b) => expectedLatencyMs(a) - expectedLatencyMs(b))
      .slice(0, this.#acksNeeded);
  }

  #isRoundAckedByMajority(round: number): boolean {
    return (
      this.#otherVoters.filter((member) => this.#latencyOf(member).lastAckedRound >= round).length >=
      this.#acksNeeded
    );
  }

  #latencyOf(member: MemberId): PeerLatency {
    return this.#latencies.getOrInsertComputed(member, () => new PeerLatency());
  }
}
