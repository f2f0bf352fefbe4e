import { flushLogs } from "@quorate/telemetry";

/**
 * A copy of the environment variables at the start of the process. The copy is needed because some variables,
 * such as systemd's, are later removed from `process.env`.
 */
const ORIGINAL_ENVIRONMENT = { ...process.env };

/**
 * Re-executes this program in the same process, so that healing needs no supervisor. A full restart is needed
 * because corrupt databases can't be closed cleanly. Returns only if a restart is not possible.
 */
export function restartProcess(): void {
  const { execPath, execArgv, argv, argv0 } = process;
  flushLogs();
  process.execve?.(execPath, [argv0, ...execArgv, ...argv.slice(1)], ORIGINAL_ENVIRONMENT);
}
