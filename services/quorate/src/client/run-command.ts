import { spawn } from "node:child_process";
import { CommandError } from "../terminal/command-error";
import { systemReason } from "@quorate/service";
import { exitCodeOf } from "../terminal/interruption";

const FORWARDED = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

/**
 * Runs the command of `quorate lock` in this terminal. Signals to this process are passed on. If the lock is lost, the command
 * gets SIGTERM.
 *
 * @param lost Aborted when the lock is lost.
 * @returns The exit code, or 128 plus the number of the signal that ended the command.
 * @throws {CommandError} The command can't be started.
 */
export function runCommand(
  [program, ...args]: readonly [string, ...string[]],
  environment: Readonly<Record<string, string>>,
  lost: AbortSignal,
): Promise<number> {
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, { stdio: "inherit", env: { ...process.env, ...environment } });
    const forward = (signal: NodeJS.Signals): void => {
      // A terminal sends Ctrl-C to both processes.
      if (signal !== "SIGINT" || !process.stdin.isTTY) child.kill(signal);
    };
    const stop = (): void => void child.kill("SIGTERM");
    const done = (): void => {
      for (const signal of FORWARDED) process.off(signal, forward);
      lost.removeEventListener("abort", stop);
    };
    for (const signal of FORWARDED) process.on(signal, forward);
    lost.addEventListener("abort", stop, { once: true });
    if (lost.aborted) stop();
    child.once("error", (cause) => {
      done();
      const { code } = cause as NodeJS.ErrnoException;
      const reason = code === "ENOENT" ? "there is no such program" : systemReason(cause);
      reject(new CommandError(`Cannot run ${program}: ${reason}.`, 1, { cause }));
    });
    child.once("exit", (code, signal) => {
      done();
      resolve(code ?? exitCodeOf(signal ?? "SIGKILL"));
    });
  });
}
