import { join } from "node:path";
import { parseArgs } from "node:util";

import { MemberCluster } from "../harness/member-cluster";
import { processUsage } from "../harness/process-usage";
import { temporaryDirectory } from "../harness/temporary-directory";
import { generateLoad } from "./generate-load";
import { textTable } from "./text-table";

const usage = `Measures what the audit log costs puts: one member with it and one without, loaded in turn.

  --rounds N    measurements of each (5)
  --seconds N   length of each (5)
  --callers N,… concurrent callers (1,100)`;

const VALUE_BYTES = 256;
const KEY_COUNT = 10_000;
const WARM_UP_SECONDS = 1;

/** @throws {TypeError} An option is invalid. */
function settings(): {
  readonly rounds: number;
  readonly seconds: number;
  readonly callers: readonly number[];
} {
  const { values } = parseArgs({
    options: {
      rounds: { type: "string", default: "5" },
      seconds: { type: "string", default: "5" },
      callers: { type: "string", default: "1,100" },
    },
  });
  const positive = (text: string): number => {
    if (Number(text) > 0) return Number(text);
    throw new TypeError("All numbers must be above 0.");
  };
  return {
    rounds: positive(values.rounds),
    seconds: positive(values.seconds),
    callers: values.callers.split(",").map(positive),
  };
}

async function main(): Promise<void> {
  const { rounds, seconds, callers } = settings();
  await using directory = await temporaryDirectory("audit-bench");
  await using without = await MemberCluster.plan({ members: 1 });
  await using audited = await MemberCluster.plan({ members: 1 });
  without.start("m1");
  audited.start("m1", "--audit-log", join(directory.path, "audit.log"));
  await Promise.all([without.leader(), audited.leader()]);
  const measure = async (members: MemberCluster, count: number): Promise<Measured> => {
    const pids = [members.pidOf("m1")!];
    const before = processUsage(pids).cpuSeconds;
    const { callsPerSecond } = await generateLoad({
      target: { door: "grpc", address: members.planOf("m1").address },
      operation: "put",
      callers: count,
      seconds,
      warmUpSeconds: WARM_UP_SECONDS,
      valueBytes: VALUE_BYTES,
      keyCount: KEY_COUNT,
      seed: 1,
    });
    const puts = callsPerSecond * (seconds + WARM_UP_SECONDS);
    return { callsPerSecond, cpuMicroseconds: ((processUsage(pids).cpuSeconds - before) / puts) * 1e6 };
  };
  const rows: string[][] = [];
  for (const count of callers) {
    const off: Measured[] = [];
    const on: Measured[] = [];
    for (let round = 0; round < rounds; round += 1) {
      off.push(await measure(without, count));
      on.push(await measure(audited, count));
    }
    for (const quantity of ["callsPerSecond", "cpuMicroseconds"] as const) {
      const [without, audited] = [off, on].map((all) => median(all.map((one) => one[quantity])));
      const name = quantity === "callsPerSecond" ? "puts/s" : "µs of CPU per put";
      rows.push([
        String(count),
        name,
        without!.toFixed(0),
        audited!.toFixed(0),
        (audited! / without!).toFixed(2),
      ]);
    }
  }
  console.log(textTable(["callers", "measured", "without", "with", "ratio"], rows, ["measured"]));
}

interface Measured {
  readonly callsPerSecond: number;
  /** Of the member's process, for each put. Depends less on other programs than the throughput does. */
  readonly cpuMicroseconds: number;
}

function median(values: readonly number[]): number {
  return [...values].sort((a, b) => a - b)[Math.floor(values.length / 2)]!;
}

main().catch((error: unknown) => {
  console.error(error instanceof TypeError ? `${error.message}\n\n${usage}` : error);
  process.exitCode = 1;
});
