import { resolve } from "node:path";
import { parseArgs } from "node:util";

import { processUsage } from "../harness/process-usage";
import { ClusterTraffic } from "./cluster-traffic";
import { startSecuredMembers } from "./stacked-members";

const usage = `Sends hours of the traffic of a Kubernetes to one \`quorate member\`, and shows its anonymous memory for each half hour.

  --nodes N      nodes of the Kubernetes, each with ten pods (100)
  --hours N      of traffic (4)
  --speed N      sends the traffic this many times as fast (1). Caches fill as they would, but a busy member keeps more garbage.
  --program DIR  measures another built checkout instead`;

const LINE_MINUTES = 30;

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      nodes: { type: "string", default: "100" },
      hours: { type: "string", default: "4" },
      speed: { type: "string", default: "1" },
      program: { type: "string" },
    },
  });
  const nodes = Number(values.nodes);
  const hours = Number(values.hours);
  const speed = Number(values.speed);
  if (!(nodes >= 1 && hours > 0 && speed >= 1)) throw new TypeError("an option has a wrong value");
  await using cleanUp = new AsyncDisposableStack();
  const build = values.program && resolve(values.program);
  const { cluster, pids, secrets } = await startSecuredMembers(cleanUp, { members: 1, build });
  using traffic = new ClusterTraffic([cluster.planOf("m1").address], nodes, secrets.certificates);
  await traffic.prepare();
  for (let minute = 0; minute < hours * 60; minute += LINE_MINUTES) {
    const mibs: number[] = [];
    const failures: string[] = [];
    while (mibs.length < LINE_MINUTES) {
      failures.push(...(await traffic.run(60 / speed, speed)).failures);
      mibs.push(Math.round(processUsage(pids()).anonymousMib));
    }
    const range = `${Math.min(...mibs)} to ${Math.max(...mibs)} MiB`;
    console.log(`until minute ${minute + LINE_MINUTES}: ${range}, ${failures.length} failed calls`);
    for (const message of new Set(failures)) console.log(`  ${message}`);
  }
}

main().catch((error: unknown) => {
  console.error(error instanceof TypeError ? `${error.message}\n\n${usage}` : error);
  process.exitCode = 1;
});
