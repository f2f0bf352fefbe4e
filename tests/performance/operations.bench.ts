import { existsSync } from "node:fs";
import { availableParallelism } from "node:os";
import { basename, resolve } from "node:path";
import { parseArgs } from "node:util";

import { z } from "zod";

import { etcdProgram } from "../harness/etcd-server";
import { processUsage } from "../harness/process-usage";
import { repositoryRoot, serviceMain } from "../harness/repository";
import { apiServerRow } from "./operations/api-server-row";
import { DataSet, NAMESPACE_KEYS, noise } from "./operations/data-set";
import { interfaceRows } from "./operations/interface-rows";
import { latencyRows } from "./operations/latency-rows";
import { measureRow, settle } from "./operations/measure-row";
import { ownFeatureRows } from "./operations/own-feature-rows";
import { readRows } from "./operations/read-rows";
import { resultLine, summary, type RowResult } from "./operations/report";
import { label, type Row, type Scale } from "./operations/row";
import { Run } from "./operations/run";
import { Store } from "./operations/store";
import { writeRows } from "./operations/write-rows";

const usage = `Times each kind of request through each interface, in a filled store of Quorate and one of etcd.

  --only PATTERN       the rows whose name matches this regular expression (all but the slow ones)
  --basic              of those, only the basic requests of etcd's API
  --list               shows the names of the chosen rows
  --data NAME          pods: 100,000 of 2 KB; small: 1,000,000 of 64 bytes; large: 10,000 of 20 KB (pods)
  --keys N             another number of keys, a multiple of ${NAMESPACE_KEYS}
  --calls FACTOR       multiplies the number of calls in each row (1)
  --members N          members of each cluster (3)
  --rounds N           measurements of each row in each store (3)
  --restart            restarts the members before each measurement
  --memory-limit SIZE  of each member of Quorate (none)
  --program DIR        also measures another built checkout of Quorate
  --timeout SECONDS    after which a measurement has failed (60)

The environment variable ETCD_PROGRAM can name another etcd than that on the PATH.`;

const WARM_UP_CALLS = 10_000;

const count = z.coerce.number().int().positive();
const OPTIONS = z.object({
  only: z.string().optional(),
  basic: z.boolean().default(false),
  list: z.boolean().default(false),
  data: z.enum(["pods", "small", "large"]).default("pods"),
  keys: count.multipleOf(NAMESPACE_KEYS).optional(),
  calls: z.coerce.number().positive().default(1),
  members: count.default(3),
  rounds: count.default(3),
  restart: z.boolean().default(false),
  "memory-limit": z.string().optional(),
  program: z
    .string()
    .transform((directory) => resolve(directory))
    .refine((directory) => existsSync(serviceMain("quorate", directory)), "This is no built checkout")
    .optional(),
  timeout: count.default(60),
});
type Options = z.infer<typeof OPTIONS>;

async function main(): Promise<void> {
  const options = parseOptions();
  const data = new DataSet(options.data, options.keys);
  const scale: Scale = { data, calls: (usual) => Math.ceil(usual * options.calls) };
  const rows = chooseRows(scale, options);
  if (options.list) return console.log(rows.map(({ name }) => name).join("\n"));
  await using cleanUp = new AsyncDisposableStack();
  // Otherwise the members and their data would outlive the benchmark.
  for (const signal of ["SIGINT", "SIGTERM"])
    process.once(signal, () => void cleanUp.disposeAsync().finally(() => process.exit(1)));
  const stores = await startStores(cleanUp, options);
  const { members, rounds, restart: restarts, timeout: timeoutSeconds } = options;
  console.log(
    label`${availableParallelism()} cores; members: ${members}; rounds: ${rounds}; arguments: ${process.argv.slice(2).join(" ")}`,
  );
  if (rows.some(({ hasOwnData }) => !hasOwnData)) {
    for (const store of stores) await fill(store, scale, restarts ? 0 : scale.calls(WARM_UP_CALLS));
    await printMemory("after the fill", stores);
  }
  console.log(
    "\nThe speed of Quorate as a ratio to each other store (above 1 is faster), and the medians of time and CPU time:",
  );
  const results: RowResult[] = [];
  for (const row of rows) {
    const outcomes = await measureRow(row, stores, { rounds, restarts, timeoutSeconds });
    if (cleanUp.disposed) return;
    results.push({ name: row.name, isBasic: row.isBasic === true, outcomes });
    console.log(resultLine(results.at(-1)!));
    if (outcomes.some(({ failure }) => failure !== undefined)) process.exitCode = 1;
  }
  for (const [at, { name }] of stores.entries().drop(1)) console.log(`\n${summary(results, at, name)}`);
  console.log();
  await printMemory("at the end", stores);
}

function parseOptions(): Options {
  const typeOf = (name: string): "boolean" | "string" =>
    ["basic", "list", "restart"].includes(name) ? "boolean" : "string";
  const { values } = parseArgs({
    options: Object.fromEntries(Object.keys(OPTIONS.shape).map((name) => [name, { type: typeOf(name) }])),
  });
  const { data, error } = OPTIONS.safeParse(values);
  if (error !== undefined) throw new TypeError(z.prettifyError(error));
  return data;
}

function chooseRows(scale: Scale, { only, basic }: Options): Row[] {
  const all = [readRows, writeRows, latencyRows, interfaceRows, ownFeatureRows, apiServerRow].flatMap(
    (rowsOf) => rowsOf(scale),
  );
  const isNamed = ({ name, isSlow }: Row): boolean =>
    only === undefined ? !isSlow : new RegExp(only).test(name);
  const rows = all.filter((row) => isNamed(row) && (!basic || row.isBasic));
  if (rows.length === 0) throw new TypeError("No row matches. --only . --list shows all.");
  return rows;
}

/** @returns This build, etcd, and the other build if there is one. */
async function startStores(cleanUp: AsyncDisposableStack, options: Options): Promise<Store[]> {
  if (etcdProgram() === undefined) throw new TypeError("etcd isn't on the PATH.");
  const { members, program, "memory-limit": memoryLimit } = options;
  const products = [
    { name: "quorate", checkout: repositoryRoot },
    { name: "etcd", checkout: undefined },
    ...(program === undefined ? [] : [{ name: basename(program), checkout: program }]),
  ];
  const stores: Store[] = [];
  for (const product of products)
    stores.push(cleanUp.use(await Store.plan({ ...product, members, memoryLimit })));
  await Promise.all(stores.map((store) => store.start()));
  return stores;
}

/**
 * Writes the data set. The small calls after it let V8 compile their code, as in a member that has run for a
 * while.
 */
async function fill(store: Store, { data }: Scale, warmUpCalls: number): Promise<void> {
  await using run = new Run(store);
  await run.connect(0);
  const from = performance.now();
  await run.fill(data.keys, (at) => ({ key: data.key(at), value: data.value() }), data.txnPuts);
  const seconds = ((performance.now() - from) / 1000).toFixed(1);
  console.log(
    label`${store.name} is filled with ${data.keys} values of ${data.valueBytes} bytes in ${seconds} s`,
  );
  store.filledRevision = await run.grpc.revision();
  await run.crowd(50, warmUpCalls, (at, caller) => {
    const key = `warm/${at % 100}`;
    return at % 2 === 0
      ? run.grpc.put(key, noise(10), caller)
      : run.grpc.range({ key: Buffer.from(key) }, caller);
  });
}

async function printMemory(when: string, stores: readonly Store[]): Promise<void> {
  await settle(stores);
  const figures = stores.map((store) => {
    const { residentMib, anonymousMib } = processUsage(store.pids());
    const perMember = (mib: number): number => Math.round(mib / store.members.length);
    return label`${store.name} ${perMember(residentMib)} (${perMember(anonymousMib)})`;
  });
  console.log(`Memory of a member ${when}, in MiB of RSS (anonymous): ${figures.join(" | ")}`);
}

main().catch((error: unknown) => {
  console.error(error instanceof TypeError ? `${error.message}\n\n${usage}` : error);
  process.exitCode = 1;
});
