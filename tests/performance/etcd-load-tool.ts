import { clientFlags } from "../harness/certificate-directory";
import { run } from "../harness/child-process";
import { endedChildrenCpuSeconds } from "../harness/process-usage";
import { measureSettled, type Loaded, type Suite } from "./measure-scenario";
import { RANGE_KEYS, TXN_OPERATIONS } from "./load-operations";
import { fillTargets } from "./stacked-targets";

interface ToolScenario {
  readonly name: string;
  readonly command: readonly string[];
  readonly callers: number;
  /**
   * The calls of one measurement. The tool has no time limit, so these take etcd one or two seconds on two
   * cores.
   */
  readonly calls: number;
  readonly putsPerCall: number;
  readonly valueBytes: number;
}

const OBJECT_BYTES = 10 * 1024;
const KEYS = ["--key-size=8", "--key-space-size=20000"];
const TOOL_MS_MAX = 120_000;

/** Keys of {@link fillTargets}: a small value, and the first object. */
const filledKey = (number: number): string => `bench/${`${number}`.padStart(8, "0")}`;
const FIRST_OBJECT = 10_000;

const writing = (command: readonly string[], putsPerCall: number, valueBytes: number): Kind => ({
  command: [...command, ...KEYS, `--val-size=${valueBytes}`],
  putsPerCall,
  valueBytes,
});
const reading = (...keys: readonly number[]): Kind => ({
  command: ["range", ...keys.map(filledKey)],
  putsPerCall: 0,
  valueBytes: 0,
});
type Kind = Pick<ToolScenario, "command" | "putsPerCall" | "valueBytes">;

/** @param sizes The calls of a measurement by the number of callers. */
function scenariosOf(name: string, kind: Kind, sizes: Record<number, number>): readonly ToolScenario[] {
  return Object.entries(sizes).map(([callers, calls]) => ({
    ...kind,
    name: `${name} by ${callers} ${callers === "1" ? "caller" : "callers"}`,
    callers: Number(callers),
    calls,
  }));
}

const scenarios: readonly ToolScenario[] = [
  ...scenariosOf("put 256 B", writing(["put"], 1, 256), { 1: 1500, 10: 4000, 100: 12_000, 1000: 20_000 }),
  ...scenariosOf("get 256 B", reading(0), { 1: 3000, 100: 20_000, 1000: 30_000 }),
  ...scenariosOf("txn-puts 256 B", writing(["txn-put", `--txn-ops=${TXN_OPERATIONS}`], TXN_OPERATIONS, 256), {
    100: 4000,
  }),
  ...scenariosOf("put 10 KiB", writing(["put"], 1, OBJECT_BYTES), { 10: 2000, 100: 3000 }),
  ...scenariosOf("list 10 KiB", reading(FIRST_OBJECT, FIRST_OBJECT + RANGE_KEYS.list), { 10: 150 }),
];

/**
 * The load of etcd's own tool. It spreads its connections over all members, and opens the first one to the
 * leader.
 *
 * @param program The path of `tools/benchmark` of etcd, once it is built.
 */
export function etcdLoadTool(program: string): Suite {
  return {
    scenarioNames: scenarios.map(({ name }) => name),
    async start(targets) {
      await fillTargets(targets);
      return async (name, target, { scale }) => {
        const scenario = scenarios.find((one) => one.name === name)!;
        const calls = Math.ceil(scenario.calls * scale);
        const addresses = await target.addresses();
        return await measureSettled(target, () =>
          runTool(program, clientFlags(addresses, target.certificates), { ...scenario, calls }),
        );
      };
    },
  };
}

async function runTool(program: string, access: readonly string[], scenario: ToolScenario): Promise<Loaded> {
  const { command, callers, calls, putsPerCall, valueBytes } = scenario;
  // Ten callers share a connection, as in etcd's documentation. Fewer callers have one each.
  const connections = callers <= 10 ? callers : callers / 10;
  const cpuBefore = endedChildrenCpuSeconds();
  const { exitCode, stdout, stderr } = await run(
    program,
    [
      ...[...access, `--conns=${connections}`, `--clients=${callers}`],
      ...[...command, `--total=${calls}`, "--precise"],
    ],
    { timeoutMs: TOOL_MS_MAX },
  );
  const figure = (label: string): number => {
    const found = new RegExp(`^\\s*${label}\\s+([\\d.e+-]+\\d)`, "m").exec(stdout);
    if (exitCode !== 0 || found === null)
      throw new Error(`The load tool failed (${exitCode})\n${stdout.slice(-1000)}${stderr.slice(-1000)}`);
    return Number(found[1]);
  };
  const errors = stdout.split("Error distribution:")[1] ?? "";
  const failures = [...errors.matchAll(/^\s*\[(\d+)\]/gm)].reduce((sum, [, count]) => sum + Number(count), 0);
  // The tool leaves out the percentiles that it has too few calls for.
  const hasPercentiles = stdout.includes("99% in");
  return {
    calls: calls - failures,
    putsPerCall,
    valueBytes,
    callsPerSecond: figure("Requests/sec:"),
    latency: hasPercentiles ? { p50: figure("50% in") * 1000, p99: figure("99% in") * 1000 } : undefined,
    generatorCores: (endedChildrenCpuSeconds() - cpuBefore) / figure("Total:"),
    failures,
  };
}
