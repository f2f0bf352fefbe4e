import { QuorateError } from "@quorate/client";
import { parseDurationMs } from "@quorate/options";
import { CommandError, usageError } from "../../terminal/command-error";

/**
 * Parses `--since`, and returns milliseconds since 1970.
 *
 * @throws {CommandError} The value is neither a time nor a duration.
 */
export function parseSinceFlag(text: string, now: number): number {
  const ageMs = /^\d/.test(text) && !text.includes("-") ? parseDurationMs(text) : undefined;
  const epochMs = new Date(ageMs === undefined ? text : now - ageMs).getTime();
  if (Number.isNaN(epochMs))
    throw usageError(
      `--since "${text}" is neither a time such as 2026-01-31T12:00:00Z nor a duration such as 2h.`,
    );
  return epochMs;
}

/** Returns true if an error shows that the cluster is etcd, which lacks Quorate's inspection API. */
export function lacksInspection(error: unknown): boolean {
  return error instanceof QuorateError && error.code === "UNIMPLEMENTED";
}

/** Rethrows an error, with an explanation if the cause is that the cluster runs etcd. */
export function explainIfEtcd(error: unknown): never {
  if (!lacksInspection(error)) throw error;
  const text = "This cluster can't answer that: it runs etcd.";
  throw new CommandError(text, 1, { cause: error });
}
