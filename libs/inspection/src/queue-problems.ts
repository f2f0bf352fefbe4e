import type { Problem } from "./advice";
import { durationText, numberText, truncateText } from "./amounts";
import type { QueueFacts } from "./queues";

/** A work queue gets a warning if one of its jobs has waited longer than this for a worker. */
const JOB_WAIT_SECONDS_MAX = 15 * 60;
const LISTED_PROBLEMS_MAX = 5;

export function queueProblems(queues: readonly QueueFacts[]): Problem[] {
  const queuesWorstFirst = queues.toSorted(
    (a, b) => b.dead - a.dead || (b.oldestSeconds ?? 0) - (a.oldestSeconds ?? 0),
  );
  const problemsOrFalse = queuesWorstFirst.flatMap(
    ({ name, dead: deadJobCount, isPaused, oldestSeconds: oldestJobWaitSeconds = 0 }) => [
      deadJobCount > 0 && {
        text: `${truncateText(name)} has ${numberText(deadJobCount)} dead ${deadJobCount === 1 ? "job" : "jobs"}`,
        remedy:
          "See why with `quorate queue dead`. Then use `quorate queue retry` or `quorate queue delete-dead`.",
      },
      oldestJobWaitSeconds > JOB_WAIT_SECONDS_MAX && {
        text: `a job of ${truncateText(name)} has waited for ${durationText(oldestJobWaitSeconds)}`,
        remedy:
          isPaused === true
            ? "The queue is paused. `quorate queue resume` lets its workers go on."
            : "Start the workers of this queue, or more of them.",
      },
    ],
  );
  const problems = problemsOrFalse.filter((problem) => problem !== false);
  const omittedCount = problems.length - LISTED_PROBLEMS_MAX;
  const omittedSummary = {
    text: `queues have ${omittedCount} more ${omittedCount === 1 ? "problem" : "problems"} like these`,
    remedy: "See `quorate queue list`.",
  };
  return [...problems.slice(0, LISTED_PROBLEMS_MAX), ...(omittedCount > 0 ? [omittedSummary] : [])].map(
    (problem) => ({
      subject: "queue",
      state: "warning",
      ...problem,
    }),
  );
}
