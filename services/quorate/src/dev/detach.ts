import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync } from "node:fs";
import { join } from "node:path";
import { CommandError } from "../terminal/command-error";
import { printIfTerminal, withProgress } from "../terminal/progress-line";
import { toDevFlagNames, type DevOptions } from "./dev-options";

/**
 * The only message that the background supervisor of `quorate dev --detach` sends to the command that started
 * it. The message says whether the cluster has started.
 */
export interface StartReport {
  readonly kind: "ready" | "failed";
  /** For "ready", the summary of the cluster to print. For "failed", the error message. */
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
  const logDescriptor = openSync(logPath, "a");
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
  const supervisorProcess = spawn(
    process.execPath,
    [process.argv[1] ?? "", "dev", "--supervised", ...flags],
    {
      detached: true,
      stdio: ["ignore", logDescriptor, logDescriptor, "ipc"],
    },
  );
  closeSync(logDescriptor);
  // Ctrl-C reaches only this process, not the detached supervisor. Pass the signal on, so that no
  // half-started cluster stays behind.
  let isInterrupted = false;
  const interruptStart = (): void => {
    isInterrupted = true;
    supervisorProcess.kill("SIGTERM");
  };
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.on(signal, interruptStart);

  const pendingStartReport = new Promise<StartReport>((resolve) => {
    supervisorProcess.once("message", (message) => resolve(message as StartReport));
    supervisorProcess.once("error", (error) => resolve({ kind: "failed", text: error.message }));
    supervisorProcess.once("exit", () =>
      resolve({ kind: "failed", text: `The supervisor ended. See ${logPath}.` }),
    );
  });
  const report = await withProgress(
    (seconds) => printIfTerminal(`Still starting after ${seconds} s ...`),
    pendingStartReport,
  );
  // The supervisor may have reported "ready" just before the signal reached it. The supervisor still stops,
  // so the start counts as interrupted.
  if (report.kind === "failed" || isInterrupted) {
    if (supervisorProcess.exitCode === null && supervisorProcess.signalCode === null)
      await once(supervisorProcess, "exit");
    throw new CommandError(isInterrupted ? "The start was interrupted. No process is left." : report.text);
  }
  supervisorProcess.removeAllListeners();
  if (supervisorProcess.connected) supervisorProcess.disconnect();
  supervisorProcess.unref();
  return report.text;
}

/**
 * Runs in the background supervisor. Sends the start report to the command that started the supervisor, and
 * closes the IPC channel so that this command can exit.
 */
export function reportStart(report: StartReport): void {
  process.removeAllListeners("disconnect");
  process.send?.(report, () => {
    if (process.connected) process.disconnect?.();
  });
}
