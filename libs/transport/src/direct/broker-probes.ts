const PROBE_INTERVAL_MS = 1000;
const LOST_PROBES_MAX = 3;

/**
 * Decides when to probe the path through the brokers to the other side of a direct connection, and when that
 * path counts as broken.
 *
 * It counts probes, not time, and only those during which the other side sent something directly. So a
 * process that is stalled on a busy machine keeps its connections, on either side.
 */
export class BrokerProbes {
  #lostProbes = 0;
  #hasResponse = true;
  #wasPeerActive = false;

  constructor(private probedAt: number) {}

  get isPathBroken(): boolean {
    return this.#lostProbes >= LOST_PROBES_MAX;
  }

  /** Returns true once a second. The caller must then send a probe. */
  isDue(now: number): boolean {
    if (now - this.probedAt < PROBE_INTERVAL_MS) return false;
    if (!this.#hasResponse && this.#wasPeerActive) this.#lostProbes += 1;
    this.probedAt = now;
    this.#hasResponse = false;
    this.#wasPeerActive = false;
    return true;
  }

  recordPeerActivity(): void {
    this.#wasPeerActive = true;
  }

  /**
   * Records the response to a probe. The response to an earlier probe counts too, because slow brokers still
   * connect the two sides.
   */
  recordResponse(): void {
    this.#hasResponse = true;
    this.#lostProbes = 0;
  }
}
