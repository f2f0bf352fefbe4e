const PROBE_INTERVAL_MS = 1000;
/** After this many unanswered probes in a row, the route through the brokers counts as broken. */
const LOST_PROBES_MAX = 3;

/**
 * Checks that the two ends of a direct connection can still reach each other through the brokers. Decides
 * when to send a probe through the brokers, and when that path counts as broken.
 *
 * The class counts lost probes rather than time, and counts a probe only if the peer sent something over the
 * direct connection meanwhile. So a stall of either process on a busy machine doesn't end the connection.
 */
export class BrokerProbes {
  #lostProbeCount = 0;
  #wasProbeAnswered = true;
  /** True if the peer has sent something over the direct connection since the last probe. */
  #wasPeerActive = false;

  constructor(private probedAt: number) {}

  get isPathBroken(): boolean {
    return this.#lostProbeCount >= LOST_PROBES_MAX;
  }

  /**
   * Whether the next probe is due, which happens once a second. If the result is true, the caller must send a
   * probe.
   */
  isDue(now: number): boolean {
    if (now - this.probedAt < PROBE_INTERVAL_MS) return false;
    if (!this.#wasProbeAnswered && this.#wasPeerActive) this.#lostProbeCount += 1;
    this.probedAt = now;
    this.#wasProbeAnswered = false;
    this.#wasPeerActive = false;
    return true;
  }

  recordPeerActivity(): void {
    this.#wasPeerActive = true;
  }

  /**
   * Records the response to a probe. A late response to an earlier probe counts too, because it shows that
   * the brokers are only slow and still connect the two processes.
   */
  recordResponse(): void {
    this.#wasProbeAnswered = true;
    this.#lostProbeCount = 0;
  }
}
