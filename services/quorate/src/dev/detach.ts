import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync } from "node:fs";
import { join } from "node:path";
import { CommandError } from "../terminal/command-error";
import { printIfTerminal, withProgress } from "../terminal/progress-line";
import { toDevFlagNames, type DevOptions } from "./dev-options";

/** The one message from the background supervisor to the command that started it. */
export interface StartReport {
  readonly kind: "ready" | "failed";
  readonly text: string;
}

/**
 * Starts the supervisor as a background process and waits until its cluster works.
 *
 * @returns The text to print.
 * @throws {CommandError} The start failed. No process is left running.
 */
export async function runDetached(options: DevOptions): Promise<string> {
  const logPath = join(options.dataDir, "logs", "supervisor.log");
  const log = openSync(logPath, "a");
  const flagValues = {
    "data-dir": options.dataDir,
    "client-urls": options.clientUrls.join(","),
    fanouts: options.fanouts,
    "event-subjects": options.eventSubjects,
    "event-prefixes": options.eventPrefixes,
    "auto-heal": options.autoHeal ? "on" : "off",
    ...options.nodeFlags,
    "backup-target": options.backups?.target,
    "backup-schedule": options.backups?.schedule,
    "nats-url": options.natsUrl,
    "broker-port": options.brokerPort,
  };
  const flags = Object.entries(flagValues).flatMap(([flag, value]) =>
    value === undefined ? [] : [toDevFlagNames(`--${flag}`), `${value}`],
  );
  if (options.openBroker) flags.push("--open-broker");
  const child = spawn(process.execPath, [process.argv[1] ?? "", "dev", "--supervised", ...flags], {
    detached: true,
    stdio: ["ignore", log, log, "ipc"],
  });
  closeSync(log);
  // Ctrl-C reaches only this process. It is passed on, so that no half-started cluster stays behind.
  let isInterrupted = false;
  const interrupt = (): void => {
    isInterrupted = true;
    child.kill("SIGTERM");
  };
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.on(signal, interrupt);

  const reported = new Promise<StartReport>((resolve) => {
    child.once("message", (message) => resolve(message as StartReport));
    child.once("error", (error) => resolve({ kind: "failed", text: error.message }));
    child.once("exit", () => resolve({ kind: "failed", text: `The supervisor ended. See ${logPath}.` }));
  });
  const report = await withProgress(
    (seconds) => printIfTerminal(`Still starting after ${seconds} s ...`),
    reported,
  );
  // The supervisor may have become ready just before the signal reached it. It stops anyway.
  if (report.kind === "failed" || isInterrupted) {
    if (child.exitCode === null && child.signalCode === null) await once(child, "exit");
    throw new CommandError(isInterrupted ? "The start was interrupted. No process is left." : report.text);
  }
  child.removeAllListeners();
  if (child.connected) child.disconnect();
  child.unref();
  return report.text;
}

/** Called in the supervisor. Sends the report, and closes the channel so that the waiting command can end. */
export function reportStart(report: StartReport): void {
  process.removeAllListeners("disconnect");
  process.send?.(report, () => {
    if (process.connected) process.disconnect?.();
  });
}
