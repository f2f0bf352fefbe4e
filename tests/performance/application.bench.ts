import { fork } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { parseArgs } from "node:util";

import { killAndWait } from "../harness/child-process";
import { buildEarlier } from "../harness/earlier-build";
import { eventually } from "../harness/eventually";
import { temporaryDirectory } from "../harness/temporary-directory";
import { threadUsage, usedSince } from "../harness/thread-usage";
import type { Application } from "./application/application-process";
import { SERVERS, type Servers } from "./application/servers";
import { median } from "./figures";
import { pairedFigure, type Sample } from "./paired-figures";
import { textTable } from "./text-table";

const usage = `Measures jobs and transactions of the client library, beside BullMQ and a work queue of JetStream. It needs redis-server.

  --rounds N   after one that only warms up (5)
  --calls N    jobs or calls of each measurement (6000)
  --only LIST  of ${Object.keys(SERVERS).join(",")}
  --earlier C  also measures the separate services and the library of this commit
  --idle N     seconds of idleness before the last lone jobs (61); 0 leaves them out`;

/** The calls or handlers that run at once. */
const CALLERS = 100;
const PROCESSES = 10;
const LONE_JOBS = 20;
/** So long after a job its worker waits for the next one. */
const IDLE_MS = 30;
const ADDED = "jobs added";
const WORKED = "jobs taken and finished";
const LONE = "a lone job from add to its handler, ms";

/** A process of the application. It takes one call at a time. */
class Remote implements AsyncDisposable {
  readonly child = fork(join(__dirname, "application", "application-process.js"));

  async ask<Name extends keyof Application>(
    method: Name,
    ...values: Parameters<Application[Name]>
  ): Promise<Awaited<ReturnType<Application[Name]>>> {
    const ended = new AbortController();
    const abort = (): void => ended.abort(new Error("A process of the application has ended"));
    this.child.once("exit", abort).send([method, ...values]);
    const [[result]] = (await once(this.child, "message", { signal: ended.signal })) as [[never]];
    this.child.off("exit", abort);
    return result;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return killAndWait(this.child);
  }
}

/** Besides each rate, the sample has the µs of CPU time for a call, as "ROW: PROCESSES". */
async function measure({ address, pids }: Servers, all: readonly Remote[], calls: number): Promise<Sample> {
  const [first] = all as [Remote];
  for (const remote of all) await remote.ask("use", address);
  const sample: Record<string, number> = {};
  const groups = Object.entries({ application: all.map(({ child }) => child.pid!), ...pids });
  const row = async (name: string, rate: () => Promise<number>): Promise<void> => {
    const before = groups.map(([, of]) => threadUsage(of));
    sample[name] = await rate();
    for (const [at, [group, of]] of groups.entries())
      sample[`${name}: ${group}`] =
        (1000 * usedSince(before[at]!, threadUsage(of)).get("all")!.cpuMs) / calls;
  };
  await row(ADDED, () => first.ask("call", "add", CALLERS, calls));
  await row(WORKED, () => drain([first], CALLERS, calls));
  for (const concurrency of [CALLERS, CALLERS / PROCESSES]) {
    await first.ask("call", "add", CALLERS, calls);
    await row(`the same by ${PROCESSES} processes × ${concurrency}`, () => drain(all, concurrency, calls));
  }
  if (address.kind === "quorate")
    for (const name of ["put", "transact on 100 keys", "transact on one key"] as const)
      await row(name, () => first.ask("call", name, CALLERS, calls));
  await first.ask("work", 1);
  const lone: number[] = [];
  while (lone.length < LONE_JOBS) lone.push(await pause(IDLE_MS).then(() => first.ask("loneJobMs")));
  await first.ask("stop");
  return { ...sample, [LONE]: median(lone) };
}

/**
 * Each process has a queue of its own, so that one pause gives several samples.
 *
 * @returns Their median.
 */
async function loneAfterPauseMs(
  { address }: Servers,
  all: readonly Remote[],
  seconds: number,
): Promise<number> {
  for (const [at, remote] of all.entries()) {
    await remote.ask("use", { ...address, queue: `idle${at}` });
    await remote.ask("work", 1);
    for (let job = 0; job < LONE_JOBS; job += 1) await remote.ask("loneJobMs");
  }
  await pause(seconds * 1000);
  const lone: number[] = [];
  for (const remote of all) lone.push(await pause(10 * IDLE_MS).then(() => remote.ask("loneJobMs")));
  await Promise.all(all.map((remote) => remote.ask("stop")));
  return median(lone);
}

/** @returns Jobs a second, without the start of the workers and the last jobs. */
async function drain(workers: readonly Remote[], concurrency: number, jobs: number): Promise<number> {
  await Promise.all(workers.map((worker) => worker.ask("work", concurrency)));
  await eventually("the jobs", { withinMs: 600_000, everyMs: 250 }, async () => {
    const counts = await Promise.all(workers.map((worker) => worker.ask("handled")));
    return counts.reduce((sum, count) => sum + count) >= jobs;
  });
  const times = Float64Array.from(
    (await Promise.all(workers.map((worker) => worker.ask("stop")))).flat(),
  ).sort();
  if (times.length !== jobs) throw new Error(`${jobs} jobs were handled ${times.length} times`);
  const from = Math.floor(0.1 * jobs);
  const to = Math.floor(0.9 * jobs);
  return (1000 * (to - from)) / (times[to]! - times[from]!);
}

/** @param rival The store that the ratios refer to. */
function tables(samples: ReadonlyMap<string, readonly Sample[]>, rival: string): string {
  const names = [...new Set([...samples.values()].flatMap(([sample]) => Object.keys(sample!)))];
  const rows = names.filter((name) => !name.includes(": "));
  const text = (figure: number): string => (Number.isNaN(figure) ? "" : figure.toFixed(figure < 20 ? 1 : 0));
  const cell = (row: string, own: readonly Sample[]): string => {
    const rivals =
      row.startsWith("transact") && rival === "BullMQ"
        ? own.map(({ put }) => ({ [row]: put }))
        : samples.get(rival);
    const { value, ratio } = pairedFigure(row, own, rivals === own ? [] : (rivals ?? []));
    return `${text(value)}${Number.isNaN(ratio) ? "" : ` (${ratio.toFixed(2)})`}`;
  };
  const cpu = (row: string, own: readonly Sample[]): string =>
    Object.keys(own[0]!)
      .filter((name) => name.startsWith(`${row}: `))
      .map((name) => `${name.slice(row.length + 2)} ${text(pairedFigure(name, own, []).value)}`)
      .join(", ");
  const table = (title: string, of: typeof cell): string =>
    textTable(
      [title, ...samples.keys()],
      rows.map((row) => [row, ...[...samples.values()].map((own) => of(row, own))]),
      [title],
    );
  return `${table(`a second (ratio to ${rival}, or else to the puts)`, cell)}\n\n${table("µs of CPU time for each", cpu)}`;
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      rounds: { type: "string", default: "5" },
      calls: { type: "string", default: "6000" },
      only: { type: "string", default: Object.keys(SERVERS).join() },
      earlier: { type: "string" },
      idle: { type: "string", default: "61" },
    },
  });
  const rounds = Number(values.rounds);
  const calls = Number(values.calls);
  const names = values.only.split(",");
  if (!(rounds >= 1) || !(calls >= CALLERS))
    throw new TypeError(`--rounds is at least 1, and --calls at least ${CALLERS}`);
  if (!names.every((name) => name in SERVERS)) throw new TypeError("--only has an unknown name");
  await using cleanUp = new AsyncDisposableStack();
  const running: [string, Servers][] = [];
  for (const name of names) running.push([name, await SERVERS[name as keyof typeof SERVERS](cleanUp)]);
  if (values.earlier !== undefined) {
    const directory = cleanUp.use(await temporaryDirectory("earlier-build"));
    const build = await buildEarlier(values.earlier, join(directory.path, "build"));
    running.splice(1, 0, [values.earlier, await SERVERS.services(cleanUp, build)]);
  }
  const remotes = Array.from({ length: PROCESSES }, () => cleanUp.use(new Remote()));
  const samples = new Map(running.map(([name]): [string, Sample[]] => [name, []]));
  for (let round = 0; round <= rounds; round += 1)
    // Every second round has the reverse order, so that no store always follows the same one.
    for (const [name, servers] of round % 2 === 0 ? running : running.toReversed()) {
      const sample = await measure(servers, remotes, calls);
      if (round > 0) samples.get(name)!.push(sample);
      console.error(`round ${round}, ${name}: ${Math.round(sample[WORKED]!)} jobs a second`);
    }
  for (const [name, servers] of Number(values.idle) > 0 ? running : []) {
    const late = {
      [`the same after ${values.idle} s of idleness, ms`]: await loneAfterPauseMs(
        servers,
        remotes,
        Number(values.idle),
      ),
    };
    samples.set(
      name,
      samples.get(name)!.map((sample) => ({ ...sample, ...late })),
    );
  }
  console.log(tables(samples, values.earlier ?? "BullMQ"));
}

main().catch((error: unknown) => {
  console.error(error instanceof TypeError ? `${error.message}\n\n${usage}` : error);
  process.exitCode = 1;
});
