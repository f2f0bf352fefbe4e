import type { Clock } from "@quorate/base";

/** A link that passes one message after the other, each in the same time. */
export class SlowLink {
  sent = 0;
  #freeAt = 0;

  constructor(
    private readonly messageMs: number,
    private readonly clock: Clock,
  ) {}

  send(arrive: () => void): void {
    const now = this.clock.now();
    this.sent += 1;
    this.#freeAt = Math.max(this.#freeAt, now) + this.messageMs;
    if (this.#freeAt === now) arrive();
    else this.clock.setTimer(this.#freeAt - now, arrive);
  }
}
