// The work queues of the client library, as the web UI, `quorate doctor` and the metrics show them.
import type { TextTable } from "./activity-rows";
import { durationText, numberText, truncateText } from "./amounts";

/**
 * The maximum number of work queues that a member normally reports. Further queues are reported only if they
 * have dead jobs (jobs that have failed for good), again up to this number.
 */
export const QUEUES_MAX = 100;

export const JOB_STATES = ["waiting", "delayed", "running", "dead"] as const;

/** The number of jobs in a work queue, by job state. `waiting` doesn't include delayed jobs. */
interface QueueJobs extends Readonly<Record<(typeof JOB_STATES)[number], number>> {
  /** The queue's name. `%` and unprintable bytes are percent-encoded. */
  readonly name: string;
  /** Set only while the queue is paused. A member of version 0.4.0 never sets this field. */
  readonly isPaused?: boolean | undefined;
}

/** A queue as a member reports it. */
export interface CountedQueue extends QueueJobs {
  /** The revision at which the oldest waiting job became ready to run. */
  readonly readyRevision?: number | undefined;
  /** When the first delayed job is due, in milliseconds since 1970. */
  readonly dueTime?: number | undefined;
}

/** A work queue in an overview. */
export interface QueueFacts extends QueueJobs {
  /**
   * How long the oldest ready job has waited for a worker. 0 if no job is ready, and missing if the job's age
   * is unknown.
   */
  readonly oldestSeconds?: number | undefined;
}

export function queueTable(queues: readonly QueueFacts[]): TextTable {
  return {
    head: ["Queue", "Waiting", "Delayed", "Running", "Dead", "Oldest waits for"],
    rows: queues.map((queue) => [
      truncateText(queue.name, 60) + (queue.isPaused === true ? " (paused)" : ""),
      ...JOB_STATES.map((state) => numberText(queue[state])),
      queue.oldestSeconds ? durationText(queue.oldestSeconds) : "",
    ]),
  };
}
