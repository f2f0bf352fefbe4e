const PROBE_MS = 1000;
const LOST_MAX = 3;

/**
 * Decides when to probe the way through the brokers to the other side of a direct connection, and when that way counts as broken.
 *
 * It counts probes, not time, and only those during which the other side sent something directly. So a process that stands still on a
 * busy machine keeps its connections, on either side.
 */
export class BrokerProbes {
  #lost = 0;
  #isAnswered = true;
  #hasPeerRun = false;

  constructor(private probedAt: number) {}

  get areLost(): boolean {
    return this.#lost >= LOST_MAX;
  }

  /** Returns true once a second. The caller must then send a probe. */
  isDue(now: number): boolean {
    if (now - this.probedAt < PROBE_MS) return false;
    if (!this.#isAnswered && this.#hasPeerRun) this.#lost += 1;
    this.probedAt = now;
    this.#isAnswered = this.#hasPeerRun = false;
    return true;
  }

  peerRuns(): void {
    this.#hasPeerRun = true;
  }

  /** The response to an earlier probe counts too: slow brokers still connect the two sides. */
  answered(): void {
    this.#isAnswered = true;
    this.#lost = 0;
  }
}
