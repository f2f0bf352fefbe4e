import { parseArgs } from "node:util";

import { run } from "../harness/child-process";
import { nodeExecutable, serviceMain } from "../harness/repository";
import { openTarget } from "./load-target";
import { startStackedMembers } from "./stacked-members";

const usage = `Measures \`quorate usage\` on one member with many keys, also right after a restart.

  --keys N   (10000000)`;

const TXN_PUTS = 125;
const CALLERS = 16;

/** Half of the keys lie in one flat prefix. The others are spread over 500 namespaces. */
function keyOf(at: number, keys: number): Buffer {
  const prefix = at < keys / 2 ? "events/" : `pods/team-${Math.floor((1000 * at) / keys)}/`;
  return Buffer.from(`/registry/${prefix}${`${at}`.padStart(8, "0")}`);
}

async function main(): Promise<void> {
  const { values } = parseArgs({ options: { keys: { type: "string", default: "10000000" } } });
  const keys = Number(values.keys);
  if (!(keys > 0)) throw new TypeError("The number must be above 0.");
  await using cleanUp = new AsyncDisposableStack();
  const { cluster } = await startStackedMembers(cleanUp, { members: 1 });
  const { address } = cluster.planOf("m1");
  const time = async (when: string): Promise<void> => {
    const from = performance.now();
    const words = [serviceMain("quorate"), "usage", "--limit", "2", "--endpoints", address];
    const { stdout, stderr } = await run(nodeExecutable, words, { timeoutMs: 600_000 });
    console.log(`${stdout}${stderr}${when}: ${((performance.now() - from) / 1000).toFixed(1)} s`);
  };
  await fill(address, keys);
  await time("first call");
  await time("second call");
  await cluster.kill("m1");
  cluster.start("m1");
  await cluster.leader();
  await time("right after a restart");
}

async function fill(address: string, keys: number): Promise<void> {
  await using target = await openTarget({ door: "grpc", address });
  let next = 0;
  const write = async (): Promise<void> => {
    while (next < keys) {
      const some = Array.from({ length: Math.min(TXN_PUTS, keys - next) }, () => keyOf(next++, keys));
      await target.txn!(some, Buffer.alloc(20), []);
    }
  };
  await Promise.all(Array.from({ length: CALLERS }, write));
}

main().catch((error: unknown) => {
  console.error(error instanceof TypeError ? `${error.message}\n\n${usage}` : error);
  process.exitCode = 1;
});
