// The work queues of the client library, as the page, `doctor` and the metrics show them.
import type { TextTable } from "./activity-rows";
import type { Problem } from "./advice";
import { durationText, numberText, shortened } from "./amounts";

/** A member knows the names of so many queues at most. */
export const QUEUES_MAX = 100;

export const JOB_STATES = ["waiting", "delayed", "running", "dead"] as const;

/** The jobs of a queue by their state. `waiting` doesn't include the delayed ones. */
interface QueueJobs extends Readonly<Record<(typeof JOB_STATES)[number], number>> {
  /** Spelled like the prefix of a quota. */
  readonly name: string;
}

/** What a member tells about a queue. */
export interface CountedQueue extends QueueJobs {
  /** The revision since which the oldest job is ready. */
  readonly readyRevision?: number | undefined;
  /** When the first delayed job is due, in milliseconds since 1970. */
  readonly dueTime?: number | undefined;
}

/** A work queue in an overview. */
export interface QueueFacts extends QueueJobs {
  /** For how long a worker could have taken the oldest job. 0 if there is none, and missing if its age is unknown. */
  readonly oldestSeconds?: number | undefined;
}

const WAIT_SECONDS_MAX = 15 * 60;
const PROBLEMS_MAX = 5;

export function queueProblems(queues: readonly QueueFacts[]): Problem[] {
  const problems = queues.flatMap(({ name, dead, oldestSeconds = 0 }) => [
    dead > 0 && {
      text: `${shortened(name)} has ${numberText(dead)} dead ${dead === 1 ? "job" : "jobs"}`,
      remedy:
        "See why with `quorate queue dead`. Then use `quorate queue retry` or `quorate queue delete-dead`.",
    },
    oldestSeconds > WAIT_SECONDS_MAX && {
      text: `a job of ${shortened(name)} has waited for ${durationText(oldestSeconds)}`,
      remedy: "Start the workers of this queue, or more of them.",
    },
  ]);
  return problems
    .filter((problem) => problem !== false)
    .slice(0, PROBLEMS_MAX)
    .map((problem) => ({ subject: "queue", state: "warning", ...problem }));
}

export function queueTable(queues: readonly QueueFacts[]): TextTable {
  return {
    head: ["Queue", "Waiting", "Delayed", "Running", "Dead", "Oldest waits for"],
    rows: queues.map((queue) => [
      shortened(queue.name, 60),
      ...JOB_STATES.map((state) => numberText(queue[state])),
      queue.oldestSeconds ? durationText(queue.oldestSeconds) : "",
    ]),
  };
}
