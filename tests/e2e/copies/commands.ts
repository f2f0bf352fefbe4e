import { quorateProgram } from "../../../services/quorate/src/program";
import { run } from "../../harness/child-process";

/**
 * Runs a command of `quorate` in this process, because starting it costs ten times as much.
 *
 * @returns Its standard output.
 */
export async function quorate(name: string, ...args: readonly string[]): Promise<string> {
  const printed: Buffer[] = [];
  jest.spyOn(process.stdout, "write").mockImplementation((chunk) => printed.push(Buffer.from(chunk)) > 0);
  jest.spyOn(process.stderr, "write").mockReturnValue(true);
  try {
    await quorateProgram().parseAsync([name, ...args], { from: "user" });
    return Buffer.concat(printed).toString();
  } finally {
    jest.restoreAllMocks();
  }
}

export async function etcdctl(...args: readonly string[]): Promise<void> {
  const { exitCode, stderr } = await run("etcdctl", args, {
    environment: { ETCDCTL_API: "3" },
    timeoutMs: 60_000,
  });
  if (exitCode !== 0) throw new Error(`etcdctl ${args.join(" ")}: ${stderr}`);
}
