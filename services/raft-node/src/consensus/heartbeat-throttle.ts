import type { Clock, Instant } from "@quorate/base";
import { majorityOf } from "@quorate/quorum";
import type { Configuration, Envelope, MemberId, Message } from "@quorate/raft";
import { DelayedMessages, type PeerSender } from "./delayed-messages";

export interface HeartbeatThrottleOptions {
  readonly memberId: MemberId;
  /**
   * How long the quickest members may take to answer before the others are asked as well, in milliseconds.
   */
  readonly delayMs: number;
  /** Every member gets a heartbeat at least this often, in milliseconds. */
  readonly heartbeatMs: number;
}

/** How quickly a member answers heartbeats. */
class PeerLatency {
  /** When it was sent the first heartbeat that it has not answered. */
  waitingSince: Instant | undefined;
  sentAt: Instant = -Infinity;
  lastAckedRound = 0;
  /** The moving average of its response time. `undefined` until its first response. */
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
  readonly #delayed: DelayedMessages;
  /** The other voters. If this is empty, no heartbeat is delayed. */
  #otherVoters: readonly MemberId[] = [];
  /** How many of them make a majority with this member. */
  #acksNeeded = 0;

  constructor(
    private readonly options: HeartbeatThrottleOptions,
    private readonly dependencies: { readonly clock: Clock; readonly peers: PeerSender },
  ) {
    const { clock, peers } = dependencies;
    this.#delayed = new DelayedMessages(options.delayMs, clock, {
      send: (due) => {
        for (const { to } of due) this.#latencyOf(to).recordSent(clock.now());
        peers.send(due);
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
    this.#acksNeeded = majorityOf(incoming.length) - 1; // the leader's own vote counts too
  }

  send(envelopes: readonly Envelope[]): void {
    const { clock, peers } = this.dependencies;
    const heartbeats = envelopes.filter(({ message }) => message.kind === "heartbeat");
    if (heartbeats.length === 0 || this.#otherVoters.length === 0) return peers.send(envelopes);
    const now = clock.now();
    const quickest = this.#quickest(now);
    const sent = envelopes.filter((envelope) => {
      const { to, message } = envelope;
      if (message.kind !== "heartbeat") return true;
      const latency = this.#latencyOf(to);
      const isDue = now - latency.sentAt >= this.options.heartbeatMs / 2;
      // A heartbeat that travels with another message to the same member costs next to nothing.
      const isAlone = !envelopes.some((other) => other.to === to && other !== envelope);
      if (isAlone && !isDue && !quickest.includes(to)) {
        this.#delayed.delay(envelope);
        return false;
      }
      this.#delayed.drop((delayed) => delayed.to === to);
      latency.recordSent(now);
      return true;
    });
    if (sent.length > 0) peers.send(sent);
  }

  /** Called for all messages of other members. */
  onMessages(from: MemberId, messages: readonly Message[]): void {
    for (const message of messages) {
      if (message.kind !== "heartbeat-response") continue;
      this.#latencyOf(from).recordResponse(message.round, this.dependencies.clock.now());
      this.#delayed.drop(
        ({ message: delayed }) => delayed.kind === "heartbeat" && this.#hasResponse(delayed.round),
      );
    }
  }

  /** Drops the delayed heartbeats: a member sends none for a term that is over, or after its stop. */
  clear(): void {
    this.#delayed.clear();
  }

  #quickest(now: Instant): readonly MemberId[] {
    const expected = (member: MemberId): number => this.#latencyOf(member).expectedMs(now);
    return [...this.#otherVoters].sort((a, b) => expected(a) - expected(b)).slice(0, this.#acksNeeded);
  }

  #hasResponse(round: number): boolean {
    return (
      this.#otherVoters.filter((member) => this.#latencyOf(member).lastAckedRound >= round).length >=
      this.#acksNeeded
    );
  }

  #latencyOf(member: MemberId): PeerLatency {
    return this.#latencies.getOrInsertComputed(member, () => new PeerLatency());
  }
}
