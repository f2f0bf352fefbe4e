import { DeadlineTimer, type Clock, type Instant } from "@quorate/base";
import type { Envelope, MemberId } from "@quorate/raft";

export interface PeerSender {
  send(envelopes: readonly Envelope[]): void;
}

/** Delays at most one message for each member, and sends it after `delayMs` unless it was dropped before. */
export class DelayedMessages {
  readonly #delayed = new Map<MemberId, { readonly envelope: Envelope; readonly until: Instant }>();
  readonly #timer: DeadlineTimer;

  constructor(
    private readonly delayMs: number,
    private readonly clock: Clock,
    private readonly peers: PeerSender,
  ) {
    this.#timer = new DeadlineTimer(clock, () => this.release(clock.now()));
  }

  /**
   * Delays a message. If it replaces another, it keeps that one's deadline. Otherwise frequent messages would
   * never be sent.
   */
  delay(envelope: Envelope): void {
    const until = this.#delayed.get(envelope.to)?.until ?? this.clock.now() + this.delayMs;
    this.#delayed.set(envelope.to, { envelope, until });
    this.#timer.fireBy(until);
  }

  drop(isObsolete: (envelope: Envelope) => boolean): void {
    for (const [to, { envelope }] of this.#delayed) if (isObsolete(envelope)) this.#delayed.delete(to);
  }

  /** Sends the messages whose wait is over at `time`. */
  release(time: Instant = Infinity): void {
    if (this.#delayed.size === 0) return;
    const due: Envelope[] = [];
    for (const [to, { envelope, until }] of this.#delayed) {
      if (until > time) this.#timer.fireBy(until);
      else if (this.#delayed.delete(to)) due.push(envelope);
    }
    if (due.length > 0) this.peers.send(due);
  }

  clear(): void {
    this.#timer.cancel();
    this.#delayed.clear();
  }
}
