import { spawn } from "node:child_process";

import { CapturedOutput, killAndWait } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import type { Stopwatch } from "./release-files";

/** On a busy machine npm takes minutes to copy hundreds of megabytes. */
export const WITHIN_MS = 600_000;

/** A program and its arguments. */
export type CommandLine = readonly [program: string, ...args: string[]];

/** An installed Quorate that runs a member, on this machine or in a container. */
export interface InstalledMember {
  /** The command line for `quorate` with these arguments. */
  readonly quorate: (...args: readonly string[]) => CommandLine;
  readonly environment: NodeJS.ProcessEnv;
  /** The `host:port` of the member's clients. */
  readonly endpoint: string;
  /** Stops the member in order, and starts it again. */
  readonly restart: () => Promise<void>;
}

/** Writes, watches and restarts, with nothing but the installed files. */
export async function useMember(member: InstalledMember, stopwatch: Stopwatch): Promise<void> {
  const quorate = (...args: readonly string[]): CommandLine =>
    member.quorate(...args, "--endpoints", member.endpoint);
  const succeed = async (...args: readonly string[]): Promise<string> => {
    const { exitCode, stdout, stderr } = await runToEnd(quorate(...args), member.environment);
    if (exitCode !== 0) throw new Error(`quorate ${args.join(" ")} failed (${exitCode}): ${stdout}${stderr}`);
    return stdout;
  };
  const untilServed = (...args: readonly string[]): Promise<string> =>
    eventually("the member to serve", { withinMs: WITHIN_MS, everyMs: 100 }, () => succeed(...args));

  // A member that just starts refuses connections.
  expect(await stopwatch.measure("first put", () => untilServed("put", "greeting", "hello"))).toBe("OK\n");

  const watch = spawnCommand(quorate("watch", "greeting", "--rev", "2"), member.environment);
  try {
    const printed = (text: string): Promise<boolean> =>
      eventually(`the watch to print "${text}"`, { withinMs: WITHIN_MS }, () =>
        watch.output.stdout.includes(text),
      );
    await stopwatch.measure("watch", () => printed("PUT\ngreeting\nhello\n"));
    await succeed("put", "greeting", "again");
    await printed("PUT\ngreeting\nagain\n");
  } finally {
    await killAndWait(watch.child);
  }

  await stopwatch.measure("restart", async () => {
    await member.restart();
    expect(await untilServed("get", "greeting")).toBe("greeting\nagain\n");
  });
  stopwatch.note();
}

interface Finished {
  readonly exitCode: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs a program with this environment and no other variables. */
export async function runToEnd(
  command: CommandLine,
  environment: NodeJS.ProcessEnv,
  cwd?: string,
): Promise<Finished> {
  const { child, output } = spawnCommand(command, environment, cwd);
  const exitCode = await new Promise<number | null>((resolve, reject) => {
    child.once("error", reject);
    child.once("close", resolve);
  });
  return { exitCode, stdout: output.stdout, stderr: output.stderr };
}

export function spawnCommand(
  [program, ...args]: CommandLine,
  environment: NodeJS.ProcessEnv,
  cwd?: string,
  lasts: "briefly" | "endless" = "briefly",
): { readonly child: ReturnType<typeof spawn>; readonly output: CapturedOutput } {
  const child = spawn(program, args, {
    env: environment,
    stdio: ["ignore", "pipe", "pipe"],
    ...(lasts === "briefly" ? { timeout: WITHIN_MS, killSignal: "SIGKILL" } : {}),
    ...(cwd === undefined ? {} : { cwd }),
  });
  return { child, output: new CapturedOutput(child) };
}
