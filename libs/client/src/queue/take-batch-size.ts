import { maxOf } from "@quorate/base";
import { OFFERED_JOBS_MAX } from "@quorate/protocol";
import { estimatePayloadBytes } from "@quorate/queue";
import type { ReadyJob } from "./queue-keys";

/** The most payload bytes that one round of takes makes the cluster rewrite and return. */
const ROUND_BYTES = 4 * 1024 * 1024;
/** A job of unknown size may be far larger than those before it. So a round has at most 32 of them. */
const UNKNOWN_BYTES_MIN = ROUND_BYTES / 32;

/** Limits the jobs that a worker takes at once, by their number and by the size of their payloads. */
export class TakeBatchSize {
  /**
   * The size estimate for a job whose id encodes none: about the largest payload of the last rounds. Before
   * the first round, it is a cautious guess.
   */
  #estimatedPayloadBytes = ROUND_BYTES / 8;
  #jobsMax = OFFERED_JOBS_MAX;

  /**
   * The most jobs of the next round. It is lower after a round of large jobs, so that the worker isn't
   * offered many more than it takes.
   */
  get jobsMax(): number {
    return this.#jobsMax;
  }

  /** Returns the first jobs that fit into a round, and at least one. */
  selectFitting(jobs: readonly ReadyJob[]): readonly ReadyJob[] {
    let bytes = 0;
    const end = jobs.findIndex(
      ({ id }) => (bytes += estimatePayloadBytes(id) ?? this.#estimatedPayloadBytes) > ROUND_BYTES,
    );
    const count = end < 0 ? jobs.length : Math.max(1, end);
    this.#jobsMax = end < 0 ? Math.min(OFFERED_JOBS_MAX, 2 * this.#jobsMax) : count;
    return jobs.slice(0, count);
  }

  /** Updates the size estimate with the payload sizes of a round. */
  recordSizes(sizes: readonly number[]): void {
    if (sizes.length > 0)
      this.#estimatedPayloadBytes = Math.max(
        UNKNOWN_BYTES_MIN,
        this.#estimatedPayloadBytes / 4,
        maxOf(sizes),
      );
  }
}
