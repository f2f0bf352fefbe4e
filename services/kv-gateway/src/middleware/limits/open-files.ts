import { readFileSync } from "node:fs";

/** The part of a process's files that client connections may take. The rest is for the store, the broker and other members. */
const CONNECTIONS_SHARE = 0.75;

/** Returns how many connections the process can serve, by the files that the system lets it open. */
export function connectionsWithinOpenFiles(wanted: number): number {
  return Math.min(wanted, Math.floor(openFilesMax() * CONNECTIONS_SHARE));
}

/** Node raises the soft limit to the hard one. Without /proc the limit isn't known. */
function openFilesMax(): number {
  try {
    // eslint-disable-next-line quorate/no-blocking-calls -- /proc is no disk
    const limit = /^Max open files\s+(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8"))?.[1];
    return limit === undefined ? Infinity : Number(limit);
  } catch {
    return Infinity;
  }
}
