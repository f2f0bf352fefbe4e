import { DeadlineTimer, type Clock, type Instant } from "@quorate/base";
import type { Envelope, MemberId } from "@quorate/raft";

export interface PeerSender {
  send(envelopes: readonly Envelope[]): void;
}

/** Holds at most one message for each member, and sends it after `holdMs` unless it was dropped before. */
export class HeldMessages {
  readonly #held = new Map<MemberId, { readonly envelope: Envelope; readonly until: Instant }>();
  readonly #timer: DeadlineTimer;

  constructor(
    private readonly holdMs: number,
    private readonly clock: Clock,
    private readonly peers: PeerSender,
  ) {
    this.#timer = new DeadlineTimer(clock, () => this.release(clock.now()));
  }

  /** A message that replaces another waits no longer than the first. Otherwise frequent messages would never leave. */
  hold(envelope: Envelope): void {
    const until = this.#held.get(envelope.to)?.until ?? this.clock.now() + this.holdMs;
    this.#held.set(envelope.to, { envelope, until });
    this.#timer.setBy(until);
  }

  drop(isNeedless: (envelope: Envelope) => boolean): void {
    for (const [to, { envelope }] of this.#held) if (isNeedless(envelope)) this.#held.delete(to);
  }

  /** Sends the messages whose wait is over at `time`. */
  release(time: Instant = Infinity): void {
    if (this.#held.size === 0) return;
    const due: Envelope[] = [];
    for (const [to, { envelope, until }] of this.#held) {
      if (until > time) this.#timer.setBy(until);
      else if (this.#held.delete(to)) due.push(envelope);
    }
    if (due.length > 0) this.peers.send(due);
  }

  clear(): void {
    this.#timer.cancel();
    this.#held.clear();
  }
}
