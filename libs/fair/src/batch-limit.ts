import type { Instant } from "@quorate/base";

/**
 * The lower and upper bound for the cost limit of a gateway's request batch. The cost of a request is its
 * size in bytes plus one kilobyte.
 */
export const BATCH_COST = { min: 128 * 1024, max: 2 * 1024 * 1024 };
/** The target latency of a batch. Batches shrink until the leader responds within this time. */
export const BATCH_TARGET_MS = 40;
/**
 * The factor between the baseline latency (that of the smallest batches) and the target latency. It applies
 * if even the smallest batches miss `BATCH_TARGET_MS`, as with a slow disk or distant members.
 */
const BASELINE_LATENCY_FACTOR = 1.5;
/** How many responses are sampled to measure the latency of the smallest batches. */
const BASELINE_SAMPLE_COUNT = 16;
/** How long a gateway's report that it has waiting requests stays valid. */
const BACKLOG_EXPIRY_MS = 1000;

/**
 * Chooses the size limit for the request batches that gateways send to the leader. The Raft log is first
 * come, first served, so a large batch in the log delays every client. With small batches, requests wait in
 * the gateways instead, where they are queued fairly by client.
 */
export class BatchLimit {
  #costLimit: number = BATCH_COST.max;
  /**
   * Two moving averages of the batch latency. The fast average reacts quickly to changes, and the slow
   * average smooths them.
   */
  #fastAverageMs = 0;
  #slowAverageMs = 0;
  /** The latency that even the smallest batch has. */
  #baselineMs = 0;
  /** Latency samples. Set only while the baseline is measured with the smallest batches. */
  #baselineSamplesMs: number[] | undefined;
  readonly #backlogsByGateway = new Map<bigint, { readonly client: string; readonly reportedAt: Instant }>();

  /** Records the latency of one batch, and adjusts the limit. */
  recordLatency(latencyMs: number): void {
    this.#slowAverageMs += (latencyMs - this.#slowAverageMs) / 16;
    if (this.#baselineSamplesMs !== undefined)
      return this.#addBaselineSample(this.#baselineSamplesMs, latencyMs);
    this.#baselineMs = Math.min(this.#baselineMs, this.#slowAverageMs);
    const targetMs = Math.max(BATCH_TARGET_MS, BASELINE_LATENCY_FACTOR * this.#baselineMs);
    // The sample is clamped to three times the target, because a single stall doesn't show that batches are
    // too large.
    this.#fastAverageMs += (Math.min(latencyMs, 3 * targetMs) - this.#fastAverageMs) / 4;
    const growthFactor = Math.min(1.1, Math.sqrt(targetMs / this.#fastAverageMs));
    this.#costLimit = Math.max(BATCH_COST.min, Math.min(BATCH_COST.max, this.#costLimit * growthFactor));
    if (this.#costLimit === BATCH_COST.min) this.#baselineSamplesMs = [];
  }

  /**
   * Records that requests are waiting in a gateway.
   *
   * @param client The client that sent the waiting requests, or a unique name if several clients sent them.
   */
  recordBacklog(gateway: bigint, client: string, now: Instant): void {
    this.#backlogsByGateway.set(gateway, { client, reportedAt: now });
  }

  /**
   * Returns the cost limit for a gateway's batches. One client may have waiting requests in several gateways,
   * and would then get several shares. So these gateways split one limit among them, but only while another
   * client is waiting too.
   */
  costLimitFor(gateway: bigint, now: Instant): number {
    const backlogs = this.#backlogsByGateway;
    if (backlogs.size < 2) return this.#costLimit;
    for (const [gatewayId, { reportedAt }] of backlogs)
      if (now - reportedAt > BACKLOG_EXPIRY_MS) backlogs.delete(gatewayId);
    const client = backlogs.get(gateway)?.client;
    let sameClientGateways = 0;
    for (const backlog of backlogs.values()) if (backlog.client === client) sameClientGateways += 1;
    return sameClientGateways > 1 && sameClientGateways < backlogs.size
      ? this.#costLimit / sameClientGateways
      : this.#costLimit;
  }

  #addBaselineSample(samplesMs: number[], latencyMs: number): void {
    if (samplesMs.push(latencyMs) < BASELINE_SAMPLE_COUNT) return;
    const medianMs = samplesMs.sort((a, b) => a - b)[BASELINE_SAMPLE_COUNT / 2]!;
    this.#baselineMs = medianMs;
    this.#slowAverageMs = medianMs;
    this.#fastAverageMs = medianMs;
    this.#baselineSamplesMs = undefined;
  }
}
