import { DeadlineTimer, type Clock, type Instant } from "@quorate/base";
import type { Envelope, MemberId } from "@quorate/raft";

export interface PeerSender {
  send(envelopes: readonly Envelope[]): void;
}

/** Delays at most one message for each member, and sends it after `delayMs` unless it was dropped before. */
export class DelayedMessages {
  readonly #delayedByReceiver = new Map<
    MemberId,
    { readonly envelope: Envelope; readonly deadline: Instant }
  >();
  readonly #timer: DeadlineTimer;

  constructor(
    private readonly delayMs: number,
    private readonly clock: Clock,
    private readonly peers: PeerSender,
  ) {
    this.#timer = new DeadlineTimer(clock, () => this.sendDue(clock.now()));
  }

  /**
   * Delays a message. If the message replaces an earlier message to the same member, it inherits the earlier
   * deadline. Otherwise frequent messages would never be sent.
   */
  delay(envelope: Envelope): void {
    const deadline = this.#delayedByReceiver.get(envelope.to)?.deadline ?? this.clock.now() + this.delayMs;
    this.#delayedByReceiver.set(envelope.to, { envelope, deadline });
    this.#timer.fireBy(deadline);
  }

  drop(isObsolete: (envelope: Envelope) => boolean): void {
    for (const [to, { envelope }] of this.#delayedByReceiver)
      if (isObsolete(envelope)) this.#delayedByReceiver.delete(to);
  }

  /**
   * Sends the delayed messages whose deadline is at or before `cutoff`. Without `cutoff`, sends all of them.
   */
  sendDue(cutoff: Instant = Infinity): void {
    if (this.#delayedByReceiver.size === 0) return;
    const dueEnvelopes: Envelope[] = [];
    for (const [to, { envelope, deadline }] of this.#delayedByReceiver) {
      if (deadline > cutoff) this.#timer.fireBy(deadline);
      else if (this.#delayedByReceiver.delete(to)) dueEnvelopes.push(envelope);
    }
    if (dueEnvelopes.length > 0) this.peers.send(dueEnvelopes);
  }

  clear(): void {
    this.#timer.cancel();
    this.#delayedByReceiver.clear();
  }
}
