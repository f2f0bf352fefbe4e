import type { Instant } from "@quorate/base";

/** The range of the cost limit of a batch, in bytes. Each request costs its size plus one kilobyte. */
export const BATCH_COST = { min: 128 * 1024, max: 2 * 1024 * 1024 };
/** The target latency of a batch. Batches shrink until the leader responds within this time. */
export const BATCH_TARGET_MS = 40;
/**
 * If even the smallest batches miss the target, as with a slow disk or distant members, the target becomes
 * this multiple of their latency.
 */
const SLOW_FACTOR = 1.5;
/** How many responses are sampled to measure the latency of the smallest batches. */
const PROBES = 16;
/** A gateway's backlog report expires after this time. */
const BACKLOG_EXPIRY_MS = 1000;

/**
 * Chooses the size limit for the batches of all gateways. The Raft log is first come, first served, so
 * whatever waits in it delays every client. Small batches keep requests waiting in the gateways, where they
 * are queued fairly by client.
 */
export class BatchLimit {
  #cost: number = BATCH_COST.max;
  /** Moving averages of the batch latency: a fast one and a slow one. */
  #fastAverageMs = 0;
  #slowAverageMs = 0;
  /** The latency that even the smallest batch has. */
  #baselineMs = 0;
  /** Latency samples. Set only while the baseline is measured with the smallest batches. */
  #probes: number[] | undefined;
  readonly #backlogs = new Map<bigint, { readonly client: string; readonly at: Instant }>();

  /** Records that the response to a batch took `ms`, and adjusts the limit. */
  recordLatency(ms: number): void {
    this.#slowAverageMs += (ms - this.#slowAverageMs) / 16;
    if (this.#probes !== undefined) return this.#probe(this.#probes, ms);
    this.#baselineMs = Math.min(this.#baselineMs, this.#slowAverageMs);
    const targetMs = Math.max(BATCH_TARGET_MS, SLOW_FACTOR * this.#baselineMs);
    // One stall says little about the size of batches.
    this.#fastAverageMs += (Math.min(ms, 3 * targetMs) - this.#fastAverageMs) / 4;
    const factor = Math.min(1.1, Math.sqrt(targetMs / this.#fastAverageMs));
    this.#cost = Math.max(BATCH_COST.min, Math.min(BATCH_COST.max, this.#cost * factor));
    if (this.#cost === BATCH_COST.min) this.#probes = [];
  }

  /**
   * Records that requests are waiting in a gateway.
   *
   * @param client The client that sent them, or a unique name if they come from several clients.
   */
  recordBacklog(gateway: bigint, client: string, now: Instant): void {
    this.#backlogs.set(gateway, { client, at: now });
  }

  /**
   * Returns the cost limit for a gateway's batches. Gateways that one client floods split one limit among
   * them, as long as another client waits elsewhere.
   */
  costFor(gateway: bigint, now: Instant): number {
    const backlogs = this.#backlogs;
    if (backlogs.size < 2) return this.#cost;
    for (const [other, { at }] of backlogs) if (now - at > BACKLOG_EXPIRY_MS) backlogs.delete(other);
    const client = backlogs.get(gateway)?.client;
    let sameClientGateways = 0;
    for (const other of backlogs.values()) if (other.client === client) sameClientGateways += 1;
    return sameClientGateways > 1 && sameClientGateways < backlogs.size
      ? this.#cost / sameClientGateways
      : this.#cost;
  }

  #probe(probes: number[], ms: number): void {
    if (probes.push(ms) < PROBES) return;
    const medianMs = probes.sort((a, b) => a - b)[PROBES / 2]!;
    this.#baselineMs = medianMs;
    this.#slowAverageMs = medianMs;
    this.#fastAverageMs = medianMs;
    this.#probes = undefined;
  }
}
