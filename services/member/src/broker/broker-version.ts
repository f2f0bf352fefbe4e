/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { execFileSync } from "node:child_process";

const VERSION_TIMEOUT_MS = 5000;

/**
 * Returns the version of a nats-server program. If its output has no version number, returns the whole
 * output.
 *
 * @throws {Error} The program can't be run.
 */
export function brokerVersion(program: string): string {
  const output = execFileSync(program, ["--version"], { encoding: "utf8", timeout: VERSION_TIMEOUT_MS });
  return /v?(\d+\.\d+\.\d+)/.exec(output)?.[1] ?? output.trim();
}

/** Whether this nats-server program supports route pools, which exist from version 2.10 on. */
export function supportsRoutePools(program: string): boolean {
  try {
    return /^2\.\d{2,}\./.test(brokerVersion(program));
  } catch {
    return false; // starting the broker will report the cause
  }
}
