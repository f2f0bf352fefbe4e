// `quorate queue cancel`, `reschedule`, `retry` and `delete-dead`.
import { QuorateError, type Queue } from "@quorate/client";
import { parseDurationMs } from "@quorate/options";
import type { Command } from "commander";
import { clusterCommand, type OutputFlags } from "../../connection/cluster-command";
import { parseRequestTimeoutMs } from "../../connection/cluster-resolver";
import { withClient } from "../../connection/connection";
import { parseOutputFormat, renderCounts, textLine } from "../../output/output-format";
import { CommandError, usageError } from "../../terminal/command-error";
import { interruptible } from "../../terminal/interruption";
import { ProgressLine } from "../../terminal/progress-line";
import { queueNamed, warnIfMissing } from "./named-queue";

/** Describes how a command changes the queue jobs that the user has named. */
interface JobsChange {
  /**
   * The name under which the number of changed jobs is reported, such as `cancelled`. It is both a field of
   * the JSON output and the label of the progress line.
   */
  readonly field: string;
  readonly formatSummary: (count: number) => string;
  /** The job states that allow this change, as text for the error message. */
  readonly states: string;
  /** Changes one job. Returns false if the queue has no job with this id in one of the allowed states. */
  readonly changeJob: (queue: Queue, id: string, options: { readonly timeoutMs: number }) => Promise<boolean>;
  /** The operation to apply to all dead jobs. Set only with `--all`. */
  readonly allDead?: "retry" | "deleteDead";
}

export function cancelCommand(): Command {
  return clusterCommand("cancel")
    .description("delete jobs that are waiting, delayed or dead")
    .argument("<queue>")
    .argument("<ids...>")
    .action((queueName: string, ids: string[], flags: OutputFlags) =>
      changeJobs(queueName, ids, flags, {
        field: "cancelled",
        formatSummary: (count) => `${count} ${count === 1 ? "job was" : "jobs were"} cancelled`,
        states: "waiting, delayed or dead",
        changeJob: (queue, id, options) => queue.cancel(id, options),
      }),
    );
}

export function rescheduleCommand(): Command {
  return clusterCommand("reschedule")
    .description("make waiting or delayed jobs due at another time")
    .argument("<queue>")
    .argument("<ids...>")
    .requiredOption("--delay <duration>", "time from now, such as 90s or 2h30m; 0 lets the jobs run now")
    .action((queueName: string, ids: string[], flags: OutputFlags & { readonly delay: string }) => {
      const delayMs = parseDurationMs(flags.delay);
      if (delayMs === undefined)
        throw usageError(`--delay "${flags.delay}" is not a time such as 90s, 2h30m or 0.`);
      return changeJobs(queueName, ids, flags, {
        field: "rescheduled",
        formatSummary: (count) => `${count} ${count === 1 ? "job was" : "jobs were"} rescheduled`,
        states: "waiting or delayed",
        changeJob: (queue, id, options) => queue.reschedule(id, { ...options, delayMs }),
      });
    });
}

export function retryCommand(): Command {
  return deadJobsCommand("retry", "retry", {
    field: "retried",
    formatSummary: (count) => (count === 1 ? "1 job waits again" : `${count} jobs wait again`),
  }).description("put dead jobs back into the queue, and reset their count of attempts");
}

export function deleteDeadCommand(): Command {
  return deadJobsCommand("delete-dead", "deleteDead", {
    field: "deleted",
    formatSummary: (count) => `${count} dead ${count === 1 ? "job was" : "jobs were"} deleted`,
  }).description("delete dead jobs for good");
}

function deadJobsCommand(
  commandName: string,
  queueMethod: "retry" | "deleteDead",
  outputTexts: Pick<JobsChange, "field" | "formatSummary">,
): Command {
  return clusterCommand(commandName)
    .argument("<queue>")
    .argument("[ids...]")
    .option("--all", "all dead jobs of the queue")
    .action((queueName: string, ids: string[], flags: OutputFlags & { readonly all?: boolean }) => {
      if (ids.length > 0 === (flags.all === true)) throw usageError("Give the ids of dead jobs, or --all.");
      return changeJobs(queueName, ids, flags, {
        ...outputTexts,
        states: "dead",
        changeJob: (queue, id, options) => queue[queueMethod](id, options),
        ...(flags.all === true && { allDead: queueMethod }),
      });
    });
}

function changeJobs(
  queueName: string,
  jobIds: readonly string[],
  flags: OutputFlags,
  { field, formatSummary, states: allowedStatesText, changeJob, allDead }: JobsChange,
): Promise<void> {
  const format = parseOutputFormat(flags.writeOut);
  const timeoutMs = parseRequestTimeoutMs(flags);
  return withClient(flags, async (client) => {
    const queue = queueNamed(queueName, client);
    const jobCounts = await queue.counts();
    warnIfMissing(queueName, jobCounts);
    const progress = new ProgressLine(process.stderr, "jobs");
    const missingIds: string[] = [];
    let changedCount = 0;
    const onChanged = (jobCount: number): void => {
      changedCount += jobCount;
      progress.set(field, changedCount, allDead === undefined ? jobIds.length : jobCounts.dead);
    };
    const exitCode = await interruptible(async (signal) => {
      try {
        if (allDead !== undefined) await queue.changeAllDead(allDead, { timeoutMs, signal, onChanged });
        for (const id of jobIds) {
          if (signal.aborted) break;
          if (await changeJob(queue, id, { timeoutMs })) onChanged(1);
          else missingIds.push(id);
        }
      } catch (error) {
        if (!signal.aborted) throw error;
      } finally {
        progress.end();
      }
      if (signal.aborted) throw new QuorateError("CANCELLED", "interrupted", "definite");
      return 0;
    });
    process.stdout.write(renderCounts(formatSummary(changedCount), { [field]: changedCount }, format));
    if (exitCode !== 0) {
      process.stderr.write(textLine("Interrupted. Run the command again for the other jobs."));
      process.exitCode = exitCode;
      return;
    }
    if (missingIds.length > 0)
      throw new CommandError(
        `The queue ${queueName} has no ${allowedStatesText} job ${missingIds.join(", ")}.`,
        1,
      );
  });
}
