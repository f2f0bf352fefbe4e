import type { PutOptions } from "@quorate/client";
import { ToolExit, usageError } from "../terminal/command-error";
import { parseLeaseId } from "../connection/cluster-command";
import type { Dialect } from "./dialect";

export interface PutFlags {
  readonly lease?: string;
  readonly prevKv?: boolean;
  readonly ignoreValue?: boolean;
  readonly ignoreLease?: boolean;
}

/**
 * Converts the flags of `put` to the client's options.
 *
 * @throws {CommandError} The flags contradict each other or the value.
 */
export function putOptions(flags: PutFlags, value: Uint8Array | undefined): PutOptions {
  const { prevKv: returnsPrevious = false, ignoreValue = false, ignoreLease = false } = flags;
  if (ignoreValue && value !== undefined)
    throw usageError("--ignore-value keeps the value of the key. Leave out the new one.");
  const lease = flags.lease === undefined ? 0n : parseLeaseId("--lease", flags.lease);
  if (ignoreLease && lease !== 0n)
    throw usageError("--ignore-lease and --lease exclude one another.", ToolExit.FAILED);
  return { ...(lease !== 0n && { lease }), previous: returnsPrevious, ignoreValue, ignoreLease };
}

/**
 * Returns true if `quorate put` keeps the key's current lease, which it does unless a flag says otherwise.
 * `etcdctl put` detaches the lease instead, which makes the key permanent.
 */
export function keepsLeaseByDefault(
  { lease, ignoreValue, ignoreLease }: PutFlags,
  dialect: Dialect,
): boolean {
  return dialect === "quorate" && lease === undefined && ignoreValue !== true && ignoreLease !== true;
}
