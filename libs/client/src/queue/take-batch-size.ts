import { maxOf } from "@quorate/base";
import { OFFERED_JOBS_MAX } from "@quorate/protocol";
import { estimatePayloadBytes } from "@quorate/queue";
import type { ReadyJob } from "./queue-keys";

/**
 * The maximum number of payload bytes in one batch of taken jobs. The cluster has to rewrite and return each
 * payload.
 */
const BATCH_BYTES_MAX = 4 * 1024 * 1024;
/**
 * The lowest size estimate for a job of unknown size. Such a job may be far larger than the jobs before it,
 * so a batch has at most 32 of them.
 */
const ESTIMATED_PAYLOAD_BYTES_MIN = BATCH_BYTES_MAX / 32;

/** Limits the jobs that a worker takes at once, by their number and by the size of their payloads. */
export class TakeBatchSize {
  /**
   * The size estimate for a job whose id doesn't encode its size: about the largest payload of the last
   * batches. Before the first batch, the estimate is a cautious guess.
   */
  #estimatedPayloadBytes = BATCH_BYTES_MAX / 8;
  #jobsMax = OFFERED_JOBS_MAX;

  /**
   * The maximum number of jobs in the next batch. The number is lower after a batch of large jobs, so that
   * the leader doesn't offer the worker many more jobs than the worker takes.
   */
  get jobsMax(): number {
    return this.#jobsMax;
  }

  /** Returns the first jobs that fit into one batch, and at least one job. */
  selectFitting(jobs: readonly ReadyJob[]): readonly ReadyJob[] {
    let bytes = 0;
    const firstExcessIndex = jobs.findIndex(
      ({ id }) => (bytes += estimatePayloadBytes(id) ?? this.#estimatedPayloadBytes) > BATCH_BYTES_MAX,
    );
    const count = firstExcessIndex < 0 ? jobs.length : Math.max(1, firstExcessIndex);
    this.#jobsMax = firstExcessIndex < 0 ? Math.min(OFFERED_JOBS_MAX, 2 * this.#jobsMax) : count;
    return jobs.slice(0, count);
  }

  /** Updates the size estimate with the payload sizes of a batch. */
  recordSizes(sizes: readonly number[]): void {
    if (sizes.length > 0)
      this.#estimatedPayloadBytes = Math.max(
        ESTIMATED_PAYLOAD_BYTES_MIN,
        this.#estimatedPayloadBytes / 4,
        maxOf(sizes),
      );
  }
}
