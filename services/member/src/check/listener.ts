/* eslint-disable quorate/no-blocking-calls -- runs only in a command */
import { readdirSync, readFileSync, readlinkSync } from "node:fs";

export interface ListeningProcess {
  readonly pid: number;
  readonly command: string;
}

const TCP_STATE_LISTEN = "0A";

/**
 * Returns the process that listens on a TCP port. Works only on Linux, and only for processes that this user
 * may inspect.
 */
export function findListeningProcess(port: number): ListeningProcess | undefined {
  try {
    const sockets = new Set(["/proc/net/tcp", "/proc/net/tcp6"].flatMap((table) => inodesOf(table, port)));
    if (sockets.size === 0) return undefined;
    for (const name of readdirSync("/proc").filter((entry) => /^\d+$/.test(entry)))
      if (hasAnySocket(name, sockets)) return { pid: Number(name), command: commandOf(name) };
  } catch {
    // no /proc
  }
  return undefined;
}

/**
 * Reads /proc/net/tcp. Columns: slot, local address (HEX_IP:HEX_PORT), remote address, state, …, and the
 * inode as the tenth.
 */
function inodesOf(table: string, port: number): string[] {
  const portSuffix = `:${port.toString(16).toUpperCase().padStart(4, "0")}`;
  return readFileSync(table, "utf8")
    .split("\n")
    .slice(1)
    .map((line) => line.trim().split(/\s+/))
    .filter(([, local = "", , state]) => local.endsWith(portSuffix) && state === TCP_STATE_LISTEN)
    .map((columns) => `socket:[${columns[9]}]`);
}

function hasAnySocket(pid: string, sockets: ReadonlySet<string>): boolean {
  try {
    const directory = `/proc/${pid}/fd`;
    return readdirSync(directory).some((fd) => sockets.has(tryReadLink(`${directory}/${fd}`)));
  } catch {
    return false; // the process has ended, or belongs to another user
  }
}

/** A descriptor may have been closed since it was listed. That must not end the search among the others. */
function tryReadLink(link: string): string {
  try {
    return readlinkSync(link);
  } catch {
    return "";
  }
}

function commandOf(pid: string): string {
  return readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0").join(" ").trim();
}
