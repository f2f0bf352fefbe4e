/* eslint-disable quorate/no-blocking-calls -- /proc and /sys are no disks */
import { readFileSync } from "node:fs";
import { totalmem } from "node:os";
import { dirname, join } from "node:path";

const MIB = 1024 * 1024;

/** The minimum memory in which a member and its broker work under any load. */
export const MEMORY_LIMIT_MIN = 320 * MIB;
/** The fraction of a machine's memory that a process uses at most, unless it is given a limit. */
const MACHINE_FRACTION = 0.5;

/** The memory that a process and its broker may take together. */
export interface MemoryLimit {
  readonly bytes: number;
  readonly source: "option" | "container" | "machine";
  /** Set if the container or the machine has less than `bytes`. */
  readonly availableBytes?: number;
}

export interface AvailableMemory {
  readonly machineBytes: number;
  /** The container's memory limit. Infinity if there is no container, or the container has no limit. */
  readonly containerBytes: number;
}

/**
 * Returns the effective memory limit. A container with too little memory is not an error, because the member
 * may have run in it for years and must still start after an upgrade.
 *
 * @param configuredLimit The value of `--memory-limit`.
 */
export function resolveMemoryLimit(
  configuredLimit: number | undefined,
  { machineBytes, containerBytes }: AvailableMemory = availableMemory(),
): MemoryLimit {
  const availableBytes = Math.min(machineBytes, containerBytes);
  if (configuredLimit !== undefined && configuredLimit <= availableBytes)
    return { bytes: configuredLimit, source: "option" };
  const source = containerBytes < machineBytes ? "container" : "machine";
  if (availableBytes < MEMORY_LIMIT_MIN) return { bytes: MEMORY_LIMIT_MIN, source, availableBytes };
  if (source === "container" || configuredLimit !== undefined) return { bytes: availableBytes, source };
  return {
    bytes: Math.max(MEMORY_LIMIT_MIN, Math.floor((machineBytes * MACHINE_FRACTION) / MIB) * MIB),
    source,
  };
}

/** Returns the memory usage at which the system kills or throttles this process. */
export function hardMemoryLimit(): number {
  return Math.min(totalmem(), containerMemory());
}

function availableMemory(): AvailableMemory {
  return { machineBytes: totalmem(), containerBytes: containerMemory() };
}

/**
 * Returns the lowest memory limit of this process's cgroup and its parents, in cgroup v1 or v2. Node's
 * `constrainedMemory` isn't used, because it misses the limit of a Kubernetes pod or a systemd slice, and
 * mistakes a memory reservation for a limit.
 *
 * @param root The directory with `proc` and `sys`.
 */
export function containerMemory(root = "/"): number {
  const cgroupFileText = readSystemFile(join(root, "proc/self/cgroup"));
  const v1Group = /^\d+:(?:[^:]*,)?memory(?:,[^:]*)?:(\/.*)$/m.exec(cgroupFileText)?.[1];
  const mount = join(root, "sys/fs/cgroup", v1Group === undefined ? "" : "memory");
  const limitFileNames = v1Group === undefined ? ["memory.max", "memory.high"] : ["memory.limit_in_bytes"];
  let lowestLimit = Infinity;
  // A container may see its own cgroup at the root, while the listed path is the host's and doesn't exist
  // inside.
  for (let group = v1Group ?? /^0::(\/.*)$/m.exec(cgroupFileText)?.[1] ?? "/"; ; group = dirname(group)) {
    for (const file of limitFileNames)
      lowestLimit = Math.min(lowestLimit, Number(readSystemFile(join(mount, group, file))) || Infinity);
    if (group === "/") return lowestLimit;
  }
}

/** Reads a file of /proc or /sys. Returns "" if the system has no such file. */
export function readSystemFile(path: string): string {
  try {
    return readFileSync(path, "latin1");
  } catch {
    return "";
  }
}
