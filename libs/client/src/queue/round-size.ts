import { maxOf } from "@quorate/base";
import { OFFERED_JOBS_MAX } from "@quorate/protocol";
import { payloadBytesOf } from "@quorate/queue";
import type { ReadyJob } from "./queue-keys";

/** The payloads that a round lets the cluster write again and return. */
const ROUND_BYTES = 4 * 1024 * 1024;
/** A job of unknown size may be far larger than those before it. So a round has at most 32 of them. */
const UNKNOWN_BYTES_MIN = ROUND_BYTES / 32;

/** Limits the jobs that a worker takes at once, by their number and by the size of their payloads. */
export class RoundSize {
  /** For a job whose id tells no size: about the largest payload of the last rounds. Before the first one, it is a cautious guess. */
  #payloadBytes = ROUND_BYTES / 8;
  #jobsMax = OFFERED_JOBS_MAX;

  /** It is lower after a round of large jobs, so that the worker isn't offered many more than it takes. */
  get jobsMax(): number {
    return this.#jobsMax;
  }

  /** Returns the first jobs that fit into a round, and at least one. */
  fitting(jobs: readonly ReadyJob[]): readonly ReadyJob[] {
    let bytes = 0;
    const end = jobs.findIndex(({ id }) => (bytes += payloadBytesOf(id) ?? this.#payloadBytes) > ROUND_BYTES);
    const count = end < 0 ? jobs.length : Math.max(1, end);
    this.#jobsMax = end < 0 ? Math.min(OFFERED_JOBS_MAX, 2 * this.#jobsMax) : count;
    return jobs.slice(0, count);
  }

  /** Takes the sizes of the payloads that a round has got. */
  learn(sizes: readonly number[]): void {
    if (sizes.length > 0)
      this.#payloadBytes = Math.max(UNKNOWN_BYTES_MIN, this.#payloadBytes / 4, maxOf(sizes));
  }
}
