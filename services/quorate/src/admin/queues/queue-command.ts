import { EMPTY_BYTES } from "@quorate/base";
import { prefix, type DeadJob, type QuorateClient } from "@quorate/client";
import { shortened } from "@quorate/inspection";
import { Command } from "commander";
import { clusterCommand, type OutputFlags } from "../../connection/cluster-command";
import { timeoutOf, withClient } from "../../connection/connection";
import {
  wantsJson,
  jsonLine,
  parseOutputFormat,
  renderCounts,
  table,
  textLine,
} from "../../output/output-format";
import { CommandError, usageError } from "../../terminal/command-error";
import { wordBytes } from "../../terminal/word-bytes";
import { findQueues } from "./find-queues";
import { wholeNumber } from "../../terminal/whole-number";

const LIMIT_MAX = 10_000;

/** `quorate queue list`, `dead` and `retry`. */
export function queueCommand(): Command {
  const list = clusterCommand("list")
    .description("show the queues that have jobs, and the number of jobs in each")
    .argument("[prefix]", "default: all keys", wordBytes)
    .action((start: Uint8Array | undefined, flags: OutputFlags) => {
      const isJson = wantsJson(flags);
      return withClient(flags, (client) => printQueues(start ?? EMPTY_BYTES, isJson, client));
    });
  const dead = clusterCommand("dead")
    .description("show the jobs that were given up, oldest first, and why")
    .argument("<queue>")
    .option("--limit <count>", "largest number of jobs to show", "100")
    .action((name: string, flags: OutputFlags & { readonly limit: string }) => {
      const options = {
        isJson: wantsJson(flags),
        limit: wholeNumber("--limit", flags.limit, { min: 1, max: LIMIT_MAX }),
      };
      return withClient(flags, (client) => printDeadJobs(name, options, client));
    });
  const retry = clusterCommand("retry")
    .description("put dead jobs back into the queue, and reset their count of attempts")
    .argument("<queue>")
    .argument("[ids...]")
    .option("--all", "all dead jobs of the queue")
    .action((name: string, ids: string[], flags: OutputFlags & { readonly all?: boolean }) => {
      if (ids.length > 0 === (flags.all === true)) throw usageError("Give the ids of dead jobs, or --all.");
      const [format, timeoutMs] = [parseOutputFormat(flags.writeOut), timeoutOf(flags)];
      return withClient(flags, async (client) => {
        const queue = client.queue(name);
        // The ids are read first, so that a job which dies again isn't put back for ever.
        const chosen = [...ids];
        if (flags.all === true) for await (const { id } of queue.dead()) chosen.push(id);
        const missing: string[] = [];
        for (const id of chosen) if (!(await queue.retry(id, { timeoutMs }))) missing.push(id);
        const retried = chosen.length - missing.length;
        const sentence = retried === 1 ? "1 job waits again" : `${retried} jobs wait again`;
        process.stdout.write(renderCounts(sentence, { retried }, format));
        if (missing.length > 0 && flags.all !== true)
          throw new CommandError(`The queue ${name} has no dead job ${missing.join(", ")}.`, 1);
      });
    });
  return new Command("queue")
    .description("show work queues and their dead jobs, and retry dead jobs")
    .addCommand(list)
    .addCommand(dead)
    .addCommand(retry);
}

async function printQueues(start: Uint8Array, isJson: boolean, client: QuorateClient): Promise<void> {
  const queues = [];
  for (const name of await findQueues(prefix(start), client)) {
    const { waiting, delayed = 0, taken, dead } = await client.queue(name).counts();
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
  const queue = client.queue(name);
  const jobs: DeadJobFields[] = [];
  let more = false;
  for await (const job of queue.dead()) {
    more = jobs.length === limit;
    if (more) break;
    jobs.push(fieldsOf(job, isJson));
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
