import type { Problem } from "./advice";
import { durationText, numberText, shortened } from "./amounts";
import type { QueueFacts } from "./queues";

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
