import { EMPTY_BYTES } from "@quorate/base";
import { prefix, type QuorateClient } from "@quorate/client";
import { PAUSE_CAVEAT_TEXT } from "@quorate/queue";
import { Command } from "commander";
import { clusterCommand, type OutputFlags } from "../../connection/cluster-command";
import { parseRequestTimeoutMs } from "../../connection/cluster-resolver";
import { withClient } from "../../connection/connection";
import { wantsJson, jsonLine, table, textLine, textLines } from "../../output/output-format";
import { argToBytes } from "../../terminal/arg-bytes";
import { cancelCommand, deleteDeadCommand, rescheduleCommand, retryCommand } from "./change-jobs";
import { findQueues } from "./find-queues";
import { queueNamed, warnIfMissing } from "./named-queue";
import { deadCommand, jobsCommand, showCommand } from "./show-jobs";

/** `quorate queue`. */
export function queueCommand(): Command {
  const listCommand = clusterCommand("list")
    .description("show the queues that have jobs or are paused, and the number of jobs in each")
    .argument("[prefix]", "default: all keys", argToBytes)
    .action((keyPrefix: Uint8Array | undefined, flags: OutputFlags) => {
      const isJson = wantsJson(flags);
      return withClient(flags, (client) => printQueues(keyPrefix ?? EMPTY_BYTES, isJson, client));
    });
  return new Command("queue")
    .description("show, pause and resume work queues, and show and change their jobs")
    .addCommand(listCommand)
    .addCommand(jobsCommand())
    .addCommand(showCommand())
    .addCommand(deadCommand())
    .addCommand(cancelCommand())
    .addCommand(rescheduleCommand())
    .addCommand(retryCommand())
    .addCommand(deleteDeadCommand())
    .addCommand(
      pauseOrResumeCommand("pause").description("stop workers from taking jobs; running jobs finish"),
    )
    .addCommand(pauseOrResumeCommand("resume").description("let the workers of a paused queue go on"));
}

function pauseOrResumeCommand(verb: "pause" | "resume"): Command {
  return clusterCommand(verb)
    .argument("<queue>")
    .action((queueName: string, flags: OutputFlags) => {
      const isJson = wantsJson(flags);
      const timeoutMs = parseRequestTimeoutMs(flags);
      return withClient(flags, async (client) => {
        const queue = queueNamed(queueName, client);
        warnIfMissing(queueName, await queue.counts());
        const hasStateChanged = await queue[verb]({ timeoutMs });
        const { taken: runningJobCount } = await queue.counts();
        const messagesByVerb = {
          pause: [
            `The queue ${queueName} ${hasStateChanged ? "is paused" : "was paused already"}. Jobs that are still running: ${runningJobCount}.`,
            PAUSE_CAVEAT_TEXT,
          ],
          resume: [`The queue ${queueName} ${hasStateChanged ? "is resumed" : "was not paused"}.`],
        };
        process.stdout.write(
          isJson
            ? jsonLine({ paused: verb === "pause", changed: hasStateChanged, running: runningJobCount })
            : textLines(messagesByVerb[verb]),
        );
      });
    });
}

async function printQueues(keyPrefix: Uint8Array, isJson: boolean, client: QuorateClient): Promise<void> {
  const queues = [];
  for (const name of await findQueues(prefix(keyPrefix), client)) {
    const { waiting, delayed = 0, taken, dead, paused } = await queueNamed(name, client).counts();
    queues.push({ name, waiting, delayed, taken, dead, paused });
  }
  const columnTitles = ["QUEUE", "WAITING", "OF THESE DELAYED", "TAKEN", "DEAD", "PAUSED"];
  const rows = queues.map((queue) => Object.values({ ...queue, paused: queue.paused === true }).map(String));
  if (isJson) process.stdout.write(jsonLine({ queues }));
  else process.stdout.write(rows.length === 0 ? textLine("No queue has jobs.") : table(columnTitles, rows));
}
