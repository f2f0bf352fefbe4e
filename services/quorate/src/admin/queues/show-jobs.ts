// `quorate queue jobs`, `show` and `dead`.
import type { DeadJob, FoundJob, JobState, QuorateClient } from "@quorate/client";
import { truncateText } from "@quorate/inspection";
import { cursorProblem, JOB_STATES, PAGE_JOBS_MAX } from "@quorate/queue";
import { Option, type Command } from "commander";
import { clusterCommand, type OutputFlags } from "../../connection/cluster-command";
import { parseRequestTimeoutMs } from "../../connection/cluster-resolver";
import { withClient } from "../../connection/connection";
import { jsonLine, table, textLine, textLines, wantsJson, type JsonObject } from "../../output/output-format";
import { CommandError, usageError } from "../../terminal/command-error";
import { shellQuote } from "../../terminal/command-name";
import { parseWholeNumber } from "../../terminal/whole-number";
import { queueNamed, warnIfMissing } from "./named-queue";

const LISTED_DEAD_JOBS_MAX = 10_000;

interface JobsFlags extends OutputFlags {
  readonly state: JobState;
  readonly limit: string;
  readonly after?: string;
}

export function jobsCommand(): Command {
  return clusterCommand("jobs")
    .description("show a page of the jobs in one state")
    .argument("<queue>")
    .addOption(new Option("--state <state>", "the state of the jobs").choices(JOB_STATES).default("waiting"))
    .option("--limit <count>", "largest number of jobs to show", "100")
    .option("--after <position>", "go on behind the page that has printed this position")
    .action((queueName: string, flags: JobsFlags) => {
      const { state, after } = flags;
      const isJson = wantsJson(flags);
      const limit = parseWholeNumber("--limit", flags.limit, { min: 1, max: PAGE_JOBS_MAX });
      const invalidCursorReason = cursorProblem(state, after);
      if (invalidCursorReason !== undefined) throw usageError(`--after ${invalidCursorReason}.`);
      return withClient(flags, async (client) => {
        const queue = queueNamed(queueName, client);
        const { jobs, next: nextPageCursor } = await queue.list(state, { after, limit });
        if (jobs.length === 0) warnIfMissing(queueName, await queue.counts());
        if (isJson)
          return void process.stdout.write(jsonLine({ jobs: jobs.map(jobToJson), next: nextPageCursor }));
        const noJobsText = `The queue ${queueName} has no ${after === undefined ? "" : "more "}${state} jobs.`;
        process.stdout.write(jobs.length === 0 ? textLine(noJobsText) : jobTable(state, jobs));
        if (nextPageCursor !== undefined)
          process.stdout.write(textLine(`The next page: --after ${shellQuote(nextPageCursor)}`));
      });
    });
}

export function showCommand(): Command {
  return clusterCommand("show")
    .description("show one job with its whole payload, and the stack trace of a dead job")
    .argument("<queue>")
    .argument("<id>")
    .action((queueName: string, id: string, flags: OutputFlags) => {
      const isJson = wantsJson(flags);
      const timeoutMs = parseRequestTimeoutMs(flags);
      return withClient(flags, async (client) => {
        const job = await queueNamed(queueName, client).get(id, { timeoutMs });
        if (job === undefined)
          throw new CommandError(`The queue ${queueName} has no job ${id}. A finished job is deleted.`, 1);
        process.stdout.write(isJson ? jsonLine(jobToJson(job)) : textLines(formatJobLines(job)));
      });
    });
}

export function deadCommand(): Command {
  return clusterCommand("dead")
    .description("show the dead jobs (dead-letter queue), oldest first, and why they failed")
    .argument("<queue>")
    .option("--limit <count>", "largest number of jobs to show", "100")
    .action((queueName: string, flags: OutputFlags & { readonly limit: string }) => {
      const options = {
        isJson: wantsJson(flags),
        limit: parseWholeNumber("--limit", flags.limit, { min: 1, max: LISTED_DEAD_JOBS_MAX }),
      };
      return withClient(flags, (client) => printDeadJobs(queueName, options, client));
    });
}

/**
 * Formats jobs as a table. The table shows each job's unique id, because several jobs may share a custom id
 * (the id that the application chose). A unique id ends with the custom id.
 */
function jobTable(state: JobState, jobs: readonly FoundJob[]): Uint8Array {
  const cellGettersByTitle: Record<string, (job: FoundJob) => string | number | undefined> = {
    ID: (job) => job.uniqueId,
    ...(state === "delayed" && { DUE: (job: FoundJob) => job.dueTime?.toISOString() }),
    ATTEMPTS: (job) => job.attempts,
    ...(state === "dead" && {
      "GIVEN UP": (job: FoundJob) => job.time?.toISOString(),
      REASON: (job: FoundJob) => truncateText(job.reason ?? ""),
    }),
    PAYLOAD: (job) => truncateText(job.text),
  };
  const rows = jobs.map((job) => Object.values(cellGettersByTitle).map((getCell) => `${getCell(job) ?? ""}`));
  return table(Object.keys(cellGettersByTitle), rows);
}

function jobToJson({
  id,
  uniqueId,
  state,
  attempts,
  dueTime,
  time,
  reason,
  stack,
  value,
}: FoundJob): JsonObject {
  const times = { dueTime: dueTime?.toISOString(), time: time?.toISOString() };
  return { id, uniqueId, state, attempts, ...times, reason, stack, value: value.toBase64() };
}

/**
 * Formats one job, with one field on each line. The continuation lines of a field are indented, so that a
 * multi-line payload can't be mistaken for another field.
 */
function formatJobLines(job: FoundJob): string[] {
  const fields = {
    id: job.id,
    "unique id": job.uniqueId === job.id ? undefined : job.uniqueId,
    state: job.state,
    attempts: job.attempts,
    due: job.dueTime?.toISOString(),
    "given up": job.time?.toISOString(),
    reason: job.reason,
    stack: job.stack,
    payload: job.text,
  };
  return Object.entries(fields).flatMap(([name, value]) =>
    value === undefined
      ? []
      : `${value}`.split("\n").map((line, index) => (index === 0 ? `${name}:` : "").padEnd(11) + line),
  );
}

async function printDeadJobs(
  queueName: string,
  { isJson, limit }: { readonly isJson: boolean; readonly limit: number },
  client: QuorateClient,
): Promise<void> {
  const queue = queueNamed(queueName, client);
  warnIfMissing(queueName, await queue.counts());
  const jobs: DeadJobFields[] = [];
  const seenIds = new Set<string>();
  let hasMore = false;
  for await (const job of queue.dead()) {
    hasMore = jobs.length === limit;
    if (hasMore) break;
    // Several dead jobs may have the same custom id (the id that the application chose). Other commands take
    // a custom id to mean the oldest of these jobs. So each later job is shown with its unique id instead.
    jobs.push({ ...deadJobFields(job, isJson), ...(seenIds.has(job.id) && { id: job.uniqueId }) });
    seenIds.add(job.id);
  }
  if (isJson) return void process.stdout.write(jsonLine({ jobs, more: hasMore }));
  if (jobs.length === 0)
    return void process.stdout.write(textLine(`The queue ${queueName} has no dead jobs.`));
  const rows = jobs.map((job) => Object.values(job).map((field) => `${field ?? ""}`));
  process.stdout.write(table(["ID", "GIVEN UP", "ATTEMPTS", "REASON", "PAYLOAD"], rows));
  if (hasMore) process.stdout.write(textLine("There are more. A higher --limit shows them."));
}

interface DeadJobFields {
  readonly [name: string]: string | number | undefined;
}

/**
 * Returns the fields of a dead job to print. The JSON output has the whole payload in base64, like the value
 * of a key.
 */
function deadJobFields(
  { id, time, attempts, reason, stack, value, text }: DeadJob,
  isJson: boolean,
): DeadJobFields {
  const commonFields = { id, time: time?.toISOString(), attempts };
  return isJson
    ? { ...commonFields, reason, stack, value: Buffer.from(value).toString("base64") }
    : { ...commonFields, reason: truncateText(reason ?? ""), payload: truncateText(text) };
}
