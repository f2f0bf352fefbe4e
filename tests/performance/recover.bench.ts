import { randomBytes } from "node:crypto";
import { parseArgs } from "node:util";

import { SecuredMembers } from "../harness/secured-members";

// The time from `quorate recover` to the first write, and to three voters, after two of three members were
// killed.
//   --mebibytes N   size of all values (1024)
//   --stopped       the survivor is killed too, and started after the command

const VALUE_BYTES = 128 * 1024;
const WRITERS = 4;

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: { mebibytes: { type: "string", default: "1024" }, stopped: { type: "boolean", default: false } },
  });
  await using cluster = await SecuredMembers.plan({
    members: 3,
    flags: ["--election-timeout=1000", `--quota-backend-bytes=${2 ** 36}`],
  });
  const { members, operator } = cluster;
  await cluster.bootstrap();
  let left = (Number(values.mebibytes) * 2 ** 20) / VALUE_BYTES;
  const fill = async (): Promise<void> => {
    for (; left > 0; left -= 1)
      await operator.client("m1").put({ key: randomBytes(8), value: randomBytes(VALUE_BYTES) }, 30_000);
  };
  await Promise.all(Array.from({ length: WRITERS }, fill));
  const last = await operator.write("m1");
  for (const name of cluster.names) await operator.untilStored(name, last);
  await cluster.kill("m2", "m3", ...(values.stopped ? ["m1"] : []));
  await operator.until(
    "the loss of the leader",
    async () => !(await operator.isReady("m1").catch(() => false)),
  );

  const from = performance.now();
  const report = (what: string): void =>
    console.log(`${what}: ${((performance.now() - from) / 1000).toFixed(1)} s`);
  const { exitCode, stderr } = await cluster.recover("m1");
  if (exitCode !== 0) throw new Error(stderr);
  report("the command has ended");
  if (values.stopped) members.start("m1");
  await operator.write("m1");
  report("the first write");
  members.start("m2");
  members.start("m3");
  await operator.untilConverged(cluster.names);
  report("three voters");
}

void main();
