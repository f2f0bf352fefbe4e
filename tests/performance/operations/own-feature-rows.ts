// Work queues, `undelete` and the web UI. Where etcd lacks the feature, the rival is the fastest other way to
// do the job in Quorate.
import { equal, ok } from "node:assert/strict";

import type { Queue } from "@quorate/client";
import type { Overview, Usage } from "@quorate/inspection";
import { quorate } from "@quorate/protocol";
import { JOB_STATES } from "@quorate/queue";

import { command } from "./command-client";
import { noise, rangeOf } from "./data-set";
import { base64, httpCalls, jsonRange, natsCalls } from "./json-clients";
import { connectLibrary } from "./library-client";
import { label, timed, type Prepare, type Row, type Scale } from "./row";
import type { Run } from "./run";

const { OverviewRequest, Report, UsageRequest } = quorate.api.v1;
const CALLERS = 30;
const PAYLOAD = "x".repeat(200);
/** The web UI searches this many keys for locks. */
const SEARCHED_KEYS = 2000;
const SHORT_QUEUE = 100;
/** How often a queue is listed and paused, and the jobs of each page. */
const LOOKS = 100;
const PAGE_JOBS = 20;

export function ownFeatureRows(scale: Scale): Row[] {
  return [...queueRows(scale), undeleteRow(scale), ...webUiRows(scale)];
}

function queueRows({ calls }: Scale): Row[] {
  const jobs = calls(1000);
  const deadJobs = calls(200);
  const longQueue = Math.max(SHORT_QUEUE, calls(100_000));
  const addByLibrary: Prepare = async (run) => {
    const queue = await openQueue(run);
    return () => addJobs(run, queue, jobs);
  };
  const retry =
    (retryAll: (run: Run, queue: Queue, ids: readonly string[]) => Promise<unknown>): Prepare =>
    async (run) => {
      const queue = await openQueue(run);
      const ids = await addDeadJobs(run, queue, deadJobs);
      return async () => {
        await retryAll(run, queue, ids);
        equal((await queue.counts()).waiting, deadJobs);
      };
    };
  return [
    {
      name: label`library: add and finish ${jobs} jobs, ${CALLERS} at once`,
      prepare: async (run) => {
        const queue = await openQueue(run);
        return async () => {
          await addJobs(run, queue, jobs);
          await finishJobs(queue, jobs);
        };
      },
      // A job is written three times: when it is added, taken and finished.
      rival: {
        name: "3 puts a job",
        prepare: async (run) => {
          const client = await connectLibrary(run);
          return () => run.crowd(CALLERS, 3 * jobs, (at) => client.put(`${run.prefix}${at}`, PAYLOAD));
        },
      },
    },
    {
      name: label`library: list and pause a queue of ${longQueue} jobs, ${LOOKS} times`,
      prepare: (run) => prepareLooks(run, longQueue),
      rival: { name: label`${SHORT_QUEUE} jobs`, prepare: (run) => prepareLooks(run, SHORT_QUEUE) },
      isSlow: true,
      hasOwnData: true,
      timeoutSeconds: 300,
    },
    {
      name: label`NATS: add ${jobs} jobs, ${CALLERS} clients`,
      prepare: (run) => prepareAddsByRecipe(run, jobs),
      rival: { name: "library", prepare: addByLibrary },
    },
    {
      name: label`command: queue retry --all, ${deadJobs} jobs`,
      prepare: retry((run) => command(run, ["queue", "retry", queueName(run), "--all"])),
      rival: {
        name: "library",
        prepare: retry((run, queue, ids) => run.crowd(CALLERS, ids.length, (at) => queue.retry(ids[at]!))),
      },
    },
  ];
}

function queueName({ prefix }: Run): string {
  return `${prefix}mails`;
}

async function openQueue(run: Run): Promise<Queue> {
  return (await connectLibrary(run)).queue(queueName(run), { onDead: () => undefined });
}

async function addJobs(run: Run, queue: Queue, jobs: number): Promise<void> {
  await run.crowd(CALLERS, jobs, () => queue.add(PAYLOAD));
  equal((await queue.counts()).waiting, jobs);
}

async function finishJobs(queue: Queue, jobs: number): Promise<void> {
  const stop = new AbortController();
  let handled = 0;
  await queue.work(() => void ((handled += 1) === jobs && stop.abort()), {
    concurrency: CALLERS,
    signal: stop.signal,
  });
  const { waiting, taken } = await queue.counts();
  equal(waiting + taken, 0);
}

/** The timed part reads a page of each state, pauses the queue and resumes it. */
async function prepareLooks(run: Run, jobs: number): Promise<() => Promise<void>> {
  const queue = await openQueue(run);
  await run.crowd(10 * CALLERS, jobs, () => queue.add(PAYLOAD));
  return async () => {
    for (let look = 0; look < LOOKS; look += 1) {
      for (const state of JOB_STATES) {
        const page = await queue.list(state, { limit: PAGE_JOBS });
        equal(page.jobs.length, state === "waiting" ? PAGE_JOBS : 0);
      }
      ok(await queue.pause());
      ok(await queue.resume());
    }
  };
}

/** @returns Their ids. */
async function addDeadJobs(run: Run, queue: Queue, jobs: number): Promise<string[]> {
  const ids: string[] = [];
  await addJobs(run, queue, jobs);
  await run.crowd(CALLERS, jobs, async () => {
    const job = await queue.take();
    ids.push(job.id);
    await job.giveUp("benchmark");
  });
  return ids;
}

/** Makes the requests that the manual gives for programs in other languages. */
async function prepareAddsByRecipe(run: Run, jobs: number): Promise<() => Promise<void>> {
  const [{ call }, queue] = await Promise.all([natsCalls(run), openQueue(run)]);
  const add = async (at: number): Promise<void> => {
    const { header } = await call("kv/range", { key: base64(queueName(run)) });
    const keyIn = (part: string): string =>
      base64(`${queueName(run)}/${part}/${header.revision.padStart(16, "0")}-${at}`);
    await call("kv/txn", {
      compare: [{ key: keyIn("jobs"), target: "CREATE", create_revision: 0 }],
      success: [
        { request_put: { key: keyIn("jobs"), value: base64(PAYLOAD) } },
        { request_put: { key: keyIn("ready") } },
      ],
    });
  };
  return async () => {
    await run.crowd(CALLERS, jobs, add);
    equal((await queue.counts()).waiting, jobs);
  };
}

function undeleteRow({ calls }: Scale): Row {
  const keys = calls(5000);
  const fill = (run: Run): Promise<void> =>
    run.fill(keys, (at) => ({ key: `${run.prefix}${at}`, value: noise(200) }));
  const restore =
    (job: (run: Run, revision: number) => Promise<unknown>): Prepare =>
    async (run) => {
      await fill(run);
      const revision = await run.grpc.revision();
      await run.grpc.deleteRange(rangeOf(run.prefix));
      return async () => {
        await job(run, revision);
        equal((await run.grpc.range({ ...rangeOf(run.prefix), countOnly: true })).count, keys);
      };
    };
  return {
    name: label`command: undelete ${keys} keys`,
    prepare: restore((run, revision) =>
      command(run, ["undelete", "--prefix", run.prefix, "--rev", `${revision}`, "--yes"]),
    ),
    rival: {
      name: "gRPC",
      prepare: restore(async (run, revision) => {
        await run.grpc.list({ ...rangeOf(run.prefix), revision });
        await fill(run);
      }),
    },
  };
}

/** The web UI reads, writes and watches keys as the rows `JSON` do. These are its other requests. */
function webUiRows({ data, calls }: Scale): Row[] {
  const versions = calls(100);
  return [
    reportRow("overview", calls(20), {
      overHttp: ["overview", {}],
      overGrpc: ["Overview", () => OverviewRequest.encode({})],
      check: (json, { members }) => equal((JSON.parse(json) as Overview).members.length, members.length),
    }),
    reportRow("key tree and sizes", calls(20), {
      overHttp: ["usage", { prefix: base64(data.prefix) }],
      overGrpc: ["Usage", () => UsageRequest.encode({ prefix: Buffer.from(data.prefix) })],
      check: (json) => ok((JSON.parse(json) as Usage).entries.length > 0, "the key tree is empty"),
    }),
    {
      name: label`web UI: search for locks, ${calls(10)} times`,
      prepare: (run) => {
        const { call } = httpCalls(run);
        const request = {
          ...jsonRange(data.prefix),
          limit: SEARCHED_KEYS,
          keys_only: true,
          serializable: true,
        };
        return () =>
          run.repeat(calls(10), async () =>
            equal((await call("kv/range", request)).kvs?.length, Math.min(SEARCHED_KEYS, data.keys)),
          );
      },
    },
    {
      name: label`web UI: history of a key with ${versions} versions`,
      prepare: async (run) => {
        const { call } = httpCalls(run);
        await run.crowd(10, versions, () => run.grpc.put(run.prefix, data.value()));
        let revision = 0;
        return () =>
          run.repeat(versions, async () => {
            const { kvs } = await call("kv/range", { key: base64(run.prefix), revision });
            equal(kvs?.length, 1);
            revision = Number(kvs[0]!.mod_revision) - 1;
          });
      },
    },
  ];
}

interface ReportRequest {
  readonly overHttp: readonly [path: string, request: object];
  readonly overGrpc: readonly [method: string, encode: () => { finish(): Uint8Array }];
  readonly check: (json: string, run: Run) => void;
}

function reportRow(
  name: string,
  times: number,
  { overHttp: [path, request], overGrpc: [method, encode], check }: ReportRequest,
): Row {
  const overGrpc = ({ grpc }: Run): Promise<string> =>
    grpc.call(`quorate.api.v1.Inspection/${method}`, encode(), (response) => Report.decode(response).json);
  return {
    name: label`web UI: ${name}, ${times} times`,
    // The first report takes longer, and the rival shares its cache.
    setUp: async (run) => void (await overGrpc(run)),
    prepare: (run) => {
      const { call } = httpCalls(run);
      return () =>
        run.repeat(times, async () => check((await call(`inspection/${path}`, request)).json!, run));
    },
    rival: {
      name: "gRPC",
      prepare: timed((run) => run.repeat(times, async () => check(await overGrpc(run), run))),
    },
  };
}
