import { setTimeout as pause } from "node:timers/promises";
import { parseArgs } from "node:util";

import { HttpCaller } from "../harness/http-caller";
import type { MemberCluster } from "../harness/member-cluster";
import { median } from "./figures";
import { runLoad } from "./load";
import { startStackedMembers } from "./stacked-members";
import { textTable } from "./text-table";

const usage = `Measures what an open page and Prometheus cost: puts of 100 callers on three members, with and without them in turn.

  --rounds N      measurements of one second each (60)
  --program DIR   also measure another build, such as one that doesn't count requests by client and prefix`;

const PAGE_EVERY_MS = 500;
/** In one of this many seconds, each member is scraped and the page reads the sizes of the prefixes. */
const SCRAPE_EVERY_SECONDS = 15;
const LOAD = { operation: "put", callers: 100, keyCount: 10_000, valueBytes: 256, seed: 1 } as const;

interface Variant {
  readonly name: string;
  readonly cluster: MemberCluster;
  readonly isWatched: boolean;
  readonly rates: number[];
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: { rounds: { type: "string", default: "60" }, program: { type: "string" } },
  });
  const rounds = Number(values.rounds);
  if (!(rounds >= 2)) throw new TypeError("It takes at least 2 rounds.");
  await using cleanUp = new AsyncDisposableStack();
  const variants: Variant[] = [];
  if (values.program !== undefined) {
    const { cluster } = await startStackedMembers(cleanUp, { members: 3, build: values.program });
    // Measured twice, so that both stores grow alike. The difference of the two shows the noise.
    for (const name of ["other build", "other build again"])
      variants.push({ name, cluster, isWatched: false, rates: [] });
  }
  const { cluster } = await startStackedMembers(cleanUp, { members: 3 });
  variants.push({ name: "nobody looks", cluster, isWatched: false, rates: [] });
  variants.push({ name: "page and Prometheus", cluster, isWatched: true, rates: [] });
  for (const variant of variants) await measure(variant, 0, 5);
  for (let round = 0; round < rounds; round += 1)
    for (const variant of variants.map((_, at) => variants[(at + round) % variants.length]!))
      variant.rates.push(await measure(variant, round, 1));
  const rows = variants.map(({ name, rates }) => [
    name,
    median(rates).toFixed(0),
    ratioText(rates, variants[0]!.rates),
  ]);
  console.log(textTable(["variant", "puts/s", "ratio ± standard error"], rows, ["variant"]));
}

async function measure({ cluster, isWatched }: Variant, round: number, seconds: number): Promise<number> {
  const { address } = cluster.planOf(await cluster.leader());
  const page = new HttpCaller(address);
  const look = async (): Promise<void> => {
    for (let at = 0; at < seconds * 1000; at += PAGE_EVERY_MS)
      await Promise.all([
        pause(PAGE_EVERY_MS),
        pause(PAGE_EVERY_MS / 2).then(() => page.post("/v3/inspection/overview", {})),
      ]);
  };
  const scrape = async (): Promise<void> => {
    await pause(PAGE_EVERY_MS / 2);
    for (const plan of cluster.plans) await new HttpCaller(plan.address).get("/metrics");
    for (const prefix of ["", btoa("bench/")]) await page.post("/v3/inspection/usage", { prefix });
  };
  const [{ callsPerSecond }] = await Promise.all([
    runLoad({ ...LOAD, target: { door: "grpc", address }, seconds, warmUpSeconds: 0.2 }),
    isWatched && look(),
    isWatched && round % SCRAPE_EVERY_SECONDS === 0 && scrape(),
  ]);
  return callsPerSecond;
}

/** The geometric mean of the ratios within each round. A median would hide the rare rounds with a scrape. */
function ratioText(rates: readonly number[], rivals: readonly number[]): string {
  const meanOf = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b) / numbers.length;
  const logs = rates.map((rate, round) => Math.log(rate / rivals[round]!));
  const mean = meanOf(logs);
  const error = Math.sqrt(meanOf(logs.map((log) => (log - mean) ** 2)) / (logs.length - 1));
  return `${Math.exp(mean).toFixed(3)} ± ${error.toFixed(3)}`;
}

main().catch((error: unknown) => {
  console.error(error instanceof TypeError ? `${error.message}\n\n${usage}` : error);
  process.exitCode = 1;
});
