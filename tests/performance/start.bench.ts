import { spawnSync } from "node:child_process";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";

import { MemberCluster } from "../harness/member-cluster";
import { endedChildrenCpuSeconds, processUsage } from "../harness/process-usage";
import { nodeExecutable, repositoryRoot, serviceMain } from "../harness/repository";
import { median } from "./figures";
import { textTable } from "./text-table";

// The processor time of commands, of an import of the client library, and of a member's start.
//   --rounds N        (5)
//   --program DIR     also measures another build: the folder of its checkout
//   --command PATH    also measures an installed `quorate`; may be repeated

/** The system counts processor time in steps of 10 ms. */
const RUNS_OF_SAMPLE = 4;

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      rounds: { type: "string", default: "5" },
      program: { type: "string" },
      command: { type: "string", multiple: true, default: [] },
    },
  });
  const builds = [repositoryRoot, ...(values.program === undefined ? [] : [resolve(values.program)])];
  const commands = [...builds.map((root) => join(root, "services/quorate/bin/quorate")), ...values.command];
  await using members = await MemberCluster.plan({ members: 1 });
  members.startFounders();
  await members.leader();
  const { address, dataDir } = members.planOf("m1");
  const lines = [
    ...["get a", "put a b", "lease grant 5", "member list"].map((line) => `${line} --endpoints ADDRESS`),
    ...["get a --data-dir FOLDER", "version", "--help", "doctor --help"],
  ];
  const importing = ["--input-type=module", "--eval", 'import "@quorate/client"'];
  const rows = new Map<string, readonly (() => number | Promise<number>)[]>([
    ["an empty Node", [() => cpuMsOf(nodeExecutable, ["/dev/null"])]],
    ...lines.map((line) => {
      const words = line.split(" ").map((word) => ({ ADDRESS: address, FOLDER: dataDir })[word] ?? word);
      return [line, commands.map((command) => () => cpuMsOf(command, words))] as const;
    }),
    ["import of the client library", builds.map((root) => () => cpuMsOf(nodeExecutable, importing, root))],
    ["a member until it leads", builds.map((root) => () => memberStartMs(root))],
  ]);
  const table: string[][] = [];
  for (const [name, measures] of rows) {
    const samples = measures.map((): number[] => []);
    for (let round = 0; round < Number(values.rounds); round += 1)
      for (const [at, measure] of measures.entries()) samples[at]!.push(await measure());
    table.push([name, ...samples.map((own) => median(own).toFixed(0))]);
  }
  console.log(commands.map((command, at) => `${at + 1}: ${command}`).join("\n"));
  console.log(textTable(["processor ms", ...commands.map((_, at) => `${at + 1}`)], table, ["processor ms"]));
}

function cpuMsOf(program: string, args: readonly string[], cwd = repositoryRoot): number {
  const before = endedChildrenCpuSeconds();
  for (let run = 0; run < RUNS_OF_SAMPLE; run += 1) {
    const { status, stderr } = spawnSync(program, args, { cwd, timeout: 30_000 });
    if (status !== 0) throw new Error(`${program} ${args.join(" ")} failed (${status})\n${String(stderr)}`);
  }
  return ((endedChildrenCpuSeconds() - before) * 1000) / RUNS_OF_SAMPLE;
}

async function memberStartMs(root: string): Promise<number> {
  await using members = await MemberCluster.plan({ members: 1, program: serviceMain("quorate", root) });
  members.startFounders();
  await members.leader();
  return processUsage([members.pidOf("m1")!]).cpuSeconds * 1000;
}

void main();
