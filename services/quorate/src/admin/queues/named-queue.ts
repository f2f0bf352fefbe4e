import type { Queue, QueueCounts, QuorateClient } from "@quorate/client";
import { textLine } from "../../output/output-format";
import { usageError } from "../../terminal/command-error";

/**
 * Returns the queue with this name. Also accepts names that `client.queue` rejects, such as `mails/delayed`,
 * because an operator must be able to reach the jobs that are stored under such a name.
 */
export function queueNamed(name: string, client: QuorateClient): Queue {
  if (name === "") throw usageError("The name of the queue is empty.");
  const namespaceEnd = name.slice(0, -1).lastIndexOf("/") + 1;
  return namespaceEnd === 0
    ? client.queue(name)
    : client.namespace(name.slice(0, namespaceEnd)).queue(name.slice(namespaceEnd));
}

/**
 * Prints a hint if a queue has no jobs. A queue exists only through the keys of its jobs. So a mistyped name
 * causes no error, and looks like an empty queue.
 */
export function warnIfMissing(name: string, { waiting, taken, dead, paused }: QueueCounts): void {
  if (waiting + taken + dead === 0 && paused !== true)
    process.stderr.write(
      textLine(`No queue has the name ${name}, or it is empty. \`quorate queue list\` shows the queues.`),
    );
}
