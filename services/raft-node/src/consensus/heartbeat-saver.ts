import type { Clock, Instant } from "@quorate/base";
import { majorityOf } from "@quorate/quorum";
import type { Configuration, Envelope, MemberId, Message } from "@quorate/raft";
import { HeldMessages, type PeerSender } from "./held-messages";

export interface HeartbeatSaverOptions {
  readonly memberId: MemberId;
  /** How long the quickest members may take to answer before the others are asked as well, in milliseconds. */
  readonly holdMs: number;
  /** Every member gets a heartbeat at least this often, in milliseconds. */
  readonly heartbeatMs: number;
}

/** How quickly a member answers heartbeats. */
class Speed {
  /** When it was sent the first heartbeat that it has not answered. */
  waitingSince: Instant | undefined;
  sentAt: Instant = -Infinity;
  answered = 0;
  /** `undefined`: it has answered none yet. */
  #usualMs: number | undefined;

  /** How long a response takes, in milliseconds. It grows while there is none. */
  expectedMs(now: Instant): number {
    return Math.max(this.#usualMs ?? 0, this.waitingSince === undefined ? 0 : now - this.waitingSince);
  }

  sent(now: Instant): void {
    this.sentAt = now;
    this.waitingSince ??= now;
  }

  heard(round: number, now: Instant): void {
    this.answered = Math.max(this.answered, round);
    if (this.waitingSince === undefined) return;
    const tookMs = now - this.waitingSince;
    this.#usualMs = this.#usualMs === undefined ? tookMs : this.#usualMs + (tookMs - this.#usualMs) / 8;
    this.waitingSince = undefined;
  }
}

/**
 * Saves heartbeats while linearizable reads are frequent. Each such read needs a round of heartbeats, but only a majority must answer it.
 * So the round goes at once only to the quickest followers that make a majority with the leader. The other followers get it if those take
 * long, or if they have had no heartbeat for a while. To Raft, a heartbeat that was held or dropped looks like a late or lost message.
 */
export class HeartbeatSaver {
  readonly #speeds = new Map<MemberId, Speed>();
  readonly #held: HeldMessages;
  /** The other voters. Empty: everybody is asked. */
  #others: readonly MemberId[] = [];
  /** How many of them make a majority with this member. */
  #needed = 0;

  constructor(
    private readonly options: HeartbeatSaverOptions,
    private readonly dependencies: { readonly clock: Clock; readonly peers: PeerSender },
  ) {
    const { clock, peers } = dependencies;
    this.#held = new HeldMessages(options.holdMs, clock, {
      send: (due) => {
        for (const { to } of due) this.#speedOf(to).sent(clock.now());
        peers.send(due);
      },
    });
  }

  /** In a joint configuration, and if this member has no vote, everybody is asked. */
  configured({ incoming, outgoing }: Configuration): void {
    const { memberId } = this.options;
    const counts = outgoing.length === 0 && incoming.includes(memberId);
    this.#others = counts ? incoming.filter((id) => id !== memberId) : [];
    this.#needed = majorityOf(incoming.length) - 1; // this member is the one more
  }

  send(envelopes: readonly Envelope[]): void {
    const { clock, peers } = this.dependencies;
    const heartbeats = envelopes.filter(({ message }) => message.kind === "heartbeat");
    if (heartbeats.length === 0 || this.#others.length === 0) return peers.send(envelopes);
    const now = clock.now();
    const quickest = this.#quickest(now);
    const sent = envelopes.filter((envelope) => {
      const { to, message } = envelope;
      if (message.kind !== "heartbeat") return true;
      const speed = this.#speedOf(to);
      const isDue = now - speed.sentAt >= this.options.heartbeatMs / 2;
      // Beside another message to the same member, the heartbeat costs next to nothing.
      const isAlone = !envelopes.some((other) => other.to === to && other !== envelope);
      if (isAlone && !isDue && !quickest.includes(to)) {
        this.#held.hold(envelope);
        return false;
      }
      this.#held.drop((held) => held.to === to);
      speed.sent(now);
      return true;
    });
    if (sent.length > 0) peers.send(sent);
  }

  /** Called for all messages of other members. */
  heard(from: MemberId, messages: readonly Message[]): void {
    for (const message of messages) {
      if (message.kind !== "heartbeat-response") continue;
      this.#speedOf(from).heard(message.round, this.dependencies.clock.now());
      this.#held.drop(({ message: held }) => held.kind === "heartbeat" && this.#isAnswered(held.round));
    }
  }

  /** Drops what is held: a member sends no heartbeats for a term that is over, or after its stop. */
  clear(): void {
    this.#held.clear();
  }

  #quickest(now: Instant): readonly MemberId[] {
    const expected = (member: MemberId): number => this.#speedOf(member).expectedMs(now);
    return [...this.#others].sort((a, b) => expected(a) - expected(b)).slice(0, this.#needed);
  }

  #isAnswered(round: number): boolean {
    return this.#others.filter((member) => this.#speedOf(member).answered >= round).length >= this.#needed;
  }

  #speedOf(member: MemberId): Speed {
    return this.#speeds.getOrInsertComputed(member, () => new Speed());
  }
}
