/* eslint-disable quorate/no-blocking-calls -- /proc and /sys are virtual file systems, so reads never wait for a disk */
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
  /** Where the limit comes from: `--memory-limit`, the container's limit, or the machine's memory. */
  readonly source: "option" | "container" | "machine";
  /** The memory that the container or the machine really has. Set only if that is less than `bytes`. */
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
  const cgroupV1Path = /^\d+:(?:[^:]*,)?memory(?:,[^:]*)?:(\/.*)$/m.exec(cgroupFileText)?.[1];
  const cgroupMountDir = join(root, "sys/fs/cgroup", cgroupV1Path === undefined ? "" : "memory");
  const limitFileNames =
    cgroupV1Path === undefined ? ["memory.max", "memory.high"] : ["memory.limit_in_bytes"];
  let lowestLimit = Infinity;
  // A container may see its own cgroup at the root of the mount. The path in /proc/self/cgroup is then the
  // host's path, which doesn't exist in the container. The loop still finds the limit, because it walks up to
  // the root.
  for (
    let cgroupPath = cgroupV1Path ?? /^0::(\/.*)$/m.exec(cgroupFileText)?.[1] ?? "/";
    ;
    cgroupPath = dirname(cgroupPath)
  ) {
    for (const file of limitFileNames)
      lowestLimit = Math.min(
        lowestLimit,
        Number(readSystemFile(join(cgroupMountDir, cgroupPath, file))) || Infinity,
      );
    if (cgroupPath === "/") return lowestLimit;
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
