import { readFileSync } from "node:fs";

/** Linux counts CPU time in these ticks. */
const TICKS_PER_SECOND = 100;
const PAGE_BYTES = 4096;
const MIB = 1024 * 1024;

export interface ProcessUsage {
  /** The CPU time of all processes since their start, in seconds. */
  readonly cpuSeconds: number;
  /** The current resident memory in MiB. */
  readonly residentMib: number;
  /** The anonymous part of the resident memory, which no file backs. */
  readonly anonymousMib: number;
  /** The bytes that all processes have written to disks since their start. */
  readonly writtenBytes: number;
}

/**
 * Adds up the resources of some processes. Ended ones don't count. On other systems than Linux, all values
 * are 0.
 */
export function processUsage(pids: readonly number[]): ProcessUsage {
  let ticks = 0;
  let pages = 0;
  let anonymousKib = 0;
  let writtenBytes = 0;
  for (const pid of pids) {
    const fields = statusFields(pid);
    if (fields === undefined) continue;
    ticks += Number(fields[11]) + Number(fields[12]);
    pages += Number(fields[21]);
    anonymousKib += Number(/^RssAnon:\s+(\d+)/m.exec(readProcFile(pid, "status") ?? "")?.[1] ?? 0);
    writtenBytes += Number(/^write_bytes: (\d+)$/m.exec(readProcFile(pid, "io") ?? "")?.[1] ?? 0);
  }
  return {
    cpuSeconds: ticks / TICKS_PER_SECOND,
    residentMib: (pages * PAGE_BYTES) / MIB,
    anonymousMib: anonymousKib / 1024,
    writtenBytes,
  };
}

/** The CPU time of the children of this process that have ended, in seconds. */
export function endedChildrenCpuSeconds(): number {
  const fields = statusFields(process.pid);
  return fields === undefined ? 0 : (Number(fields[13]) + Number(fields[14])) / TICKS_PER_SECOND;
}

function statusFields(pid: number): readonly string[] | undefined {
  // Removes the program's name, because it may contain any characters.
  return readProcFile(pid, "stat")
    ?.replace(/^.*\) /s, "")
    .split(" ");
}

function readProcFile(pid: number, file: "stat" | "status" | "io"): string | undefined {
  try {
    return readFileSync(`/proc/${pid}/${file}`, "utf8");
  } catch {
    return undefined;
  }
}
