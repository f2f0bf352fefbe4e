import { EMPTY_BYTES } from "@quorate/base";
import { prefix, type DeadJob, type Queue, type QueueCounts, type QuorateClient } from "@quorate/client";
import { shortened } from "@quorate/inspection";
import { Command } from "commander";
import { clusterCommand, type OutputFlags } from "../../connection/cluster-command";
import { timeoutOf } from "../../connection/cluster-resolver";
import { withClient } from "../../connection/connection";
import {
  wantsJson,
  jsonLine,
  parseOutputFormat,
  renderCounts,
  table,
  textLine,
} from "../../output/output-format";
import { CommandError, usageError } from "../../terminal/command-error";
import { ProgressLine } from "../../terminal/progress-line";
import { wordBytes } from "../../terminal/word-bytes";
import { findQueues } from "./find-queues";
import { wholeNumber } from "../../terminal/whole-number";

const LIMIT_MAX = 10_000;

/** `quorate queue list`, `dead`, `retry` and `delete-dead`. */
export function queueCommand(): Command {
  const list = clusterCommand("list")
    .description("show the queues that have jobs, and the number of jobs in each")
    .argument("[prefix]", "default: all keys", wordBytes)
    .action((start: Uint8Array | undefined, flags: OutputFlags) => {
      const isJson = wantsJson(flags);
      return withClient(flags, (client) => printQueues(start ?? EMPTY_BYTES, isJson, client));
    });
  const dead = clusterCommand("dead")
    .description("show the dead jobs (dead-letter queue), oldest first, and why they failed")
    .argument("<queue>")
    .option("--limit <count>", "largest number of jobs to show", "100")
    .action((name: string, flags: OutputFlags & { readonly limit: string }) => {
      const options = {
        isJson: wantsJson(flags),
        limit: wholeNumber("--limit", flags.limit, { min: 1, max: LIMIT_MAX }),
      };
      return withClient(flags, (client) => printDeadJobs(name, options, client));
    });
  const retry = deadJobsCommand("retry", {
    description: "put dead jobs back into the queue, and reset their count of attempts",
    change: "retry",
    field: "retried",
    sentence: (count) => (count === 1 ? "1 job waits again" : `${count} jobs wait again`),
  });
  const deleteDead = deadJobsCommand("delete-dead", {
    description: "delete dead jobs for good",
    change: "deleteDead",
    field: "deleted",
    sentence: (count) => `${count} dead ${count === 1 ? "job was" : "jobs were"} deleted`,
  });
  return new Command("queue")
    .description("show work queues and their dead jobs, and retry or delete dead jobs")
    .addCommand(list)
    .addCommand(dead)
    .addCommand(retry)
    .addCommand(deleteDead);
}

interface DeadJobsChange {
  readonly description: string;
  readonly change: "retry" | "deleteDead";
  /** The name of the count in JSON, and the word for the progress. */
  readonly field: string;
  readonly sentence: (count: number) => string;
}

function deadJobsCommand(verb: string, { description, change, field, sentence }: DeadJobsChange): Command {
  return clusterCommand(verb)
    .description(description)
    .argument("<queue>")
    .argument("[ids...]")
    .option("--all", "all dead jobs of the queue")
    .action((name: string, ids: string[], flags: OutputFlags & { readonly all?: boolean }) => {
      if (ids.length > 0 === (flags.all === true)) throw usageError("Give the ids of dead jobs, or --all.");
      const [format, timeoutMs] = [parseOutputFormat(flags.writeOut), timeoutOf(flags)];
      return withClient(flags, async (client) => {
        const queue = queueNamed(name, client);
        const counts = await queue.counts();
        warnIfMissing(name, counts);
        const progress = new ProgressLine(process.stderr, "jobs");
        const missing: string[] = [];
        let count = 0;
        const onChanged = (jobs: number): void =>
          progress.reach(field, (count += jobs), flags.all === true ? counts.dead : ids.length);
        try {
          if (flags.all === true) await queue.changeAllDead(change, { timeoutMs, onChanged });
          for (const id of ids) {
            if (await queue[change](id, { timeoutMs })) onChanged(1);
            else missing.push(id);
          }
        } finally {
          progress.end();
        }
        process.stdout.write(renderCounts(sentence(count), { [field]: count }, format));
        if (missing.length > 0)
          throw new CommandError(`The queue ${name} has no dead job ${missing.join(", ")}.`, 1);
      });
    });
}

/** An operator must also reach the stored jobs of a name that `client.queue` refuses, such as `mails/delayed`. */
function queueNamed(name: string, client: QuorateClient): Queue {
  const end = name.slice(0, -1).lastIndexOf("/") + 1;
  return end === 0 ? client.queue(name) : client.namespace(name.slice(0, end)).queue(name.slice(end));
}

/** A queue exists only as the keys of its jobs. So a mistyped name looks like an empty queue, and is no error. */
function warnIfMissing(name: string, { waiting, taken, dead }: QueueCounts): void {
  if (waiting + taken + dead === 0)
    process.stderr.write(
      textLine(`No queue has the name ${name}, or it is empty. \`quorate queue list\` shows the queues.`),
    );
}

async function printQueues(start: Uint8Array, isJson: boolean, client: QuorateClient): Promise<void> {
  const queues = [];
  for (const name of await findQueues(prefix(start), client)) {
    const { waiting, delayed = 0, taken, dead } = await queueNamed(name, client).counts();
    queues.push({ name, waiting, delayed, taken, dead });
  }
  const head = ["QUEUE", "WAITING", "OF THESE DELAYED", "TAKEN", "DEAD"];
  const rows = queues.map((queue) => Object.values(queue).map(String));
  if (isJson) process.stdout.write(jsonLine({ queues }));
  else process.stdout.write(rows.length === 0 ? textLine("No queue has jobs.") : table(head, rows));
}

async function printDeadJobs(
  name: string,
  { isJson, limit }: { readonly isJson: boolean; readonly limit: number },
  client: QuorateClient,
): Promise<void> {
  const queue = queueNamed(name, client);
  warnIfMissing(name, await queue.counts());
  const jobs: DeadJobFields[] = [];
  const ids = new Set<string>();
  let more = false;
  for await (const job of queue.dead()) {
    more = jobs.length === limit;
    if (more) break;
    // A chosen id means the oldest dead job that has it, so the others are shown with an id that finds them.
    jobs.push({ ...fieldsOf(job, isJson), ...(ids.has(job.id) && { id: job.uniqueId }) });
    ids.add(job.id);
  }
  if (isJson) return void process.stdout.write(jsonLine({ jobs, more }));
  if (jobs.length === 0) return void process.stdout.write(textLine(`The queue ${name} has no dead jobs.`));
  const rows = jobs.map((job) => Object.values(job).map((field) => `${field ?? ""}`));
  process.stdout.write(table(["ID", "GIVEN UP", "ATTEMPTS", "REASON", "PAYLOAD"], rows));
  if (more) process.stdout.write(textLine("There are more. A higher --limit shows them."));
}

interface DeadJobFields {
  readonly [name: string]: string | number | undefined;
}

/** JSON has the whole payload in base64, like the value of a key. */
function fieldsOf({ id, time, attempts, reason, value, text }: DeadJob, isJson: boolean): DeadJobFields {
  const known = { id, time: time?.toISOString(), attempts };
  return isJson
    ? { ...known, reason, value: Buffer.from(value).toString("base64") }
    : { ...known, reason: shortened(reason ?? ""), payload: shortened(text) };
}
