/* eslint-disable quorate/no-blocking-calls -- /proc and /sys are no disks */
import { readFileSync } from "node:fs";
import { totalmem } from "node:os";
import { dirname, join } from "node:path";

const MIB = 1024 * 1024;

/** The least memory in which a member and its broker work under any load. */
export const MEMORY_LIMIT_MIN = 320 * MIB;
/** The part of a machine that a process takes at most, unless it is given a limit. */
const MACHINE_SHARE = 0.5;

/** The memory that a process and its broker may take together. */
export interface MemoryLimit {
  readonly bytes: number;
  readonly source: "option" | "container" | "machine";
  /** Set if the container or the machine has less than `bytes`. */
  readonly availableBytes?: number;
}

export interface AvailableMemory {
  readonly machineBytes: number;
  /** Infinity: there is no container, or it has no limit. */
  readonly containerBytes: number;
}

/**
 * Returns the limit that holds. A container that is too small is no error: its member may have run for years, and must start after an
 * upgrade.
 *
 * @param given The value of `--memory-limit`.
 */
export function memoryLimitOf(
  given: number | undefined,
  { machineBytes, containerBytes }: AvailableMemory = availableMemory(),
): MemoryLimit {
  const availableBytes = Math.min(machineBytes, containerBytes);
  if (given !== undefined && given <= availableBytes) return { bytes: given, source: "option" };
  const source = containerBytes < machineBytes ? "container" : "machine";
  if (availableBytes < MEMORY_LIMIT_MIN) return { bytes: MEMORY_LIMIT_MIN, source, availableBytes };
  if (source === "container" || given !== undefined) return { bytes: availableBytes, source };
  return {
    bytes: Math.max(MEMORY_LIMIT_MIN, Math.floor((machineBytes * MACHINE_SHARE) / MIB) * MIB),
    source,
  };
}

/** The memory at which the system kills or stalls this process. */
export function fatalMemory(): number {
  return Math.min(totalmem(), containerMemory());
}

function availableMemory(): AvailableMemory {
  return { machineBytes: totalmem(), containerBytes: containerMemory() };
}

/**
 * Returns the lowest limit of this process's control group and of those above it, in version 1 or 2. Node's `constrainedMemory` misses the
 * limit of a pod or a slice, and takes a reservation for a limit.
 *
 * @param root The directory with `proc` and `sys`.
 */
export function containerMemory(root = "/"): number {
  const groups = textOf(join(root, "proc/self/cgroup"));
  const first = /^\d+:(?:[^:]*,)?memory(?:,[^:]*)?:(\/.*)$/m.exec(groups)?.[1];
  const mount = join(root, "sys/fs/cgroup", first === undefined ? "" : "memory");
  const files = first === undefined ? ["memory.max", "memory.high"] : ["memory.limit_in_bytes"];
  let lowest = Infinity;
  // A container may see its own group at the top, under a path of the host that doesn't exist inside.
  for (let group = first ?? /^0::(\/.*)$/m.exec(groups)?.[1] ?? "/"; ; group = dirname(group)) {
    for (const file of files) lowest = Math.min(lowest, Number(textOf(join(mount, group, file))) || Infinity);
    if (group === "/") return lowest;
  }
}

/** Returns "" if the system has no such file. */
export function textOf(path: string): string {
  try {
    return readFileSync(path, "latin1");
  } catch {
    return "";
  }
}
