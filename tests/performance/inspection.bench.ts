import { setTimeout as pause } from "node:timers/promises";
import { parseArgs } from "node:util";

import { HttpCaller } from "../harness/http-caller";
import type { MemberCluster } from "../harness/member-cluster";
import { median } from "./figures";
import { runLoad } from "./load";
import { startStackedMembers } from "./stacked-members";
import { textTable } from "./text-table";

const usage = `Measures what an open page and Prometheus cost. Two clusters of three members get the puts of 100 callers each. They
run at the same time, because the speed of a machine varies by more than that cost. They are looked at in turn.

  --rounds N      measurements of one second each (60)
  --viewers N     open pages, and as many Prometheus servers (1). The cost of one is smaller than the noise`;

const PAGE_EVERY_MS = 500;
const SCRAPE_EVERY_SECONDS = 15;
const SIZES_EVERY_SECONDS = 60;
const LOAD = { operation: "put", callers: 100, keyCount: 10_000, valueBytes: 256, seed: 1 } as const;

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      rounds: { type: "string", default: "60" },
      viewers: { type: "string", default: "1" },
    },
  });
  const [rounds, viewers] = [Number(values.rounds), Number(values.viewers)];
  if (!(rounds >= 2 && viewers >= 1)) throw new TypeError("It takes at least 2 rounds and 1 viewer.");
  await using cleanUp = new AsyncDisposableStack();
  const { cluster: first } = await startStackedMembers(cleanUp, { members: 3 });
  const { cluster: second } = await startStackedMembers(cleanUp, { members: 3 });
  await Promise.all([measure(first, 1, 0, 10), measure(second, 1, 0, 10)]);
  const watched: number[] = [];
  const alone: number[] = [];
  for (let round = 0; round < rounds; round += 1) {
    const target = round % 2 === 1 ? second : first;
    await Promise.all(
      (round % 4 < 2 ? [first, second] : [second, first]).map(async (cluster) => {
        (cluster === target ? watched : alone).push(
          await measure(cluster, cluster === target ? viewers : 0, round, 1),
        );
      }),
    );
  }
  const rows = [
    ["nobody looks", median(alone).toFixed(0), ""],
    [`${viewers} × page and Prometheus`, median(watched).toFixed(0), ratioText(watched, alone)],
  ];
  console.log(textTable(["variant", "puts/s", "ratio ± standard error"], rows, ["variant"]));
}

async function measure(
  cluster: MemberCluster,
  viewers: number,
  round: number,
  seconds: number,
): Promise<number> {
  const { address } = cluster.planOf(await cluster.leader());
  const page = new HttpCaller(address);
  const look = async (afterMs: number): Promise<void> => {
    for (let at = 0; at < seconds * 1000; at += PAGE_EVERY_MS)
      await Promise.all([
        pause(PAGE_EVERY_MS),
        pause(afterMs).then(() => page.post("/v3/inspection/overview", {})),
      ]);
  };
  const scrape = async (afterMs: number): Promise<void> => {
    await pause(afterMs);
    for (const plan of cluster.plans) await new HttpCaller(plan.address).get("/metrics");
  };
  const readSizes = async (afterMs: number): Promise<void> => {
    await pause(afterMs);
    for (const prefix of ["", btoa("bench/")]) await page.post("/v3/inspection/usage", { prefix });
  };
  const [{ callsPerSecond }] = await Promise.all([
    runLoad({ ...LOAD, target: { door: "grpc", address }, seconds, warmUpSeconds: 0.2 }),
    ...Array.from({ length: viewers }, (_, viewer) => {
      // Pages that ask at the same time would share one answer.
      const afterMs = (PAGE_EVERY_MS * (viewer + 0.5)) / viewers;
      const isDue = (everySeconds: number): boolean => (round + viewer) % everySeconds === 0;
      return Promise.all([
        look(afterMs),
        isDue(SCRAPE_EVERY_SECONDS) && scrape(afterMs),
        isDue(SIZES_EVERY_SECONDS) && readSizes(afterMs),
      ]);
    }),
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
