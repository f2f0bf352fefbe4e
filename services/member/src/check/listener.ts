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
    const sockets = new Set(
      ["/proc/net/tcp", "/proc/net/tcp6"].flatMap((table) => listeningSocketInodes(table, port)),
    );
    if (sockets.size === 0) return undefined;
    for (const pid of readdirSync("/proc").filter((entry) => /^\d+$/.test(entry)))
      if (hasAnySocket(pid, sockets)) return { pid: Number(pid), command: readCommandLine(pid) };
  } catch {
    // no /proc
  }
  return undefined;
}

/**
 * Returns the inodes of the sockets that listen on a port, read from a table such as /proc/net/tcp. The
 * table's columns are slot, local address (HEX_IP:HEX_PORT), remote address and state, and the tenth column
 * is the inode.
 */
function listeningSocketInodes(tablePath: string, port: number): string[] {
  const portSuffix = `:${port.toString(16).toUpperCase().padStart(4, "0")}`;
  return readFileSync(tablePath, "utf8")
    .split("\n")
    .slice(1)
    .map((line) => line.trim().split(/\s+/))
    .filter(
      ([, localAddress = "", , state]) => localAddress.endsWith(portSuffix) && state === TCP_STATE_LISTEN,
    )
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

/**
 * Returns the target of a file descriptor's link, or an empty string if the descriptor was closed after it
 * was listed. A closed descriptor must not abort the search.
 */
function tryReadLink(link: string): string {
  try {
    return readlinkSync(link);
  } catch {
    return "";
  }
}

function readCommandLine(pid: string): string {
  return readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0").join(" ").trim();
}
