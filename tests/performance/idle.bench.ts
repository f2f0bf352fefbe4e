import { setTimeout as pause } from "node:timers/promises";
import { parseArgs } from "node:util";

import { threadUsage, usedSince, type ThreadUsage } from "../harness/thread-usage";
import { fillTargets, MEMBERS, startStackedTargets, type StackedTarget } from "./stacked-targets";
import { textTable } from "./text-table";

const usage = `Measures what members cost without any clients: processor time and wake-ups of \`quorate member\` and of etcd.

  --seconds N      length of the measurement (60)
  --program DIR    also measures another build of Quorate: the folder of its checkout`;

/** After this time, the stores have compacted their files. */
const SETTLED_MS = 15_000;

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      seconds: { type: "string", default: "60" },
      program: { type: "string", multiple: true, default: [] },
    },
  });
  const seconds = Number(values.seconds);
  if (!(seconds >= 1)) throw new TypeError("--seconds needs a number from 1 on");
  await using cleanUp = new AsyncDisposableStack();
  const targets = await startStackedTargets(cleanUp, { builds: values.program });
  // Members that have worked have compiled their code. It takes hours until then without any load.
  await fillTargets(targets);
  await pause(SETTLED_MS);
  // All at the same time, so that the load of the machine affects them alike.
  const before = targets.map(({ pids }) => threadUsage(pids()));
  await pause(seconds * 1000);
  const rows = targets.flatMap((target, at) => rowsOf(target, before[at]!, seconds));
  console.log(textTable(["target", "threads", "% of a core", "wake-ups/s"], rows, ["target", "threads"]));
}

/** Adds up threads of the same name, and divides by the number of members. */
function rowsOf(
  { name, pids }: StackedTarget,
  before: ReadonlyMap<string, ThreadUsage>,
  seconds: number,
): string[][] {
  return [...usedSince(before, threadUsage(pids()))]
    .map(([group, { cpuMs, wakeUps }]) => [
      ...[name, group],
      (cpuMs / seconds / 10 / MEMBERS).toFixed(2),
      (wakeUps / seconds / MEMBERS).toFixed(1),
    ])
    .filter(([, , ...figures]) => figures.some((figure) => Number(figure) >= 0.1));
}

main().catch((error: unknown) => {
  if (error instanceof TypeError) console.error(`${error.message}\n\n${usage}`);
  else console.error(error);
  process.exitCode = 1;
});
