import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";

import { succeed } from "./child-process";
import { processTree } from "./process-tree";
import { nodeExecutable } from "./repository";

/** A socket on which a process listens. */
export interface Listener {
  readonly kind: "tcp" | "udp" | "unix";
  /** `HOST:PORT`, with 127.0.0.1 for all addresses; or the path of a unix socket. */
  readonly address: string;
  readonly isOfChild: boolean;
}

const TCP_LISTEN = "0A";
const UNIX_LISTEN = "00010000";

/** Returns the sockets at which a process and its descendants listen. Only for Linux. */
export function listenersOf(pid: number): readonly Listener[] {
  const rows = (table: string): string[][] => rowsOf(pid, table);
  const tables = readdirSync(`/proc/${pid}/net`);
  const ofProtocol = (kind: "tcp" | "udp") =>
    tables
      .filter((table) => table === kind || table === `${kind}6`)
      .flatMap(rows)
      .filter((row) => kind === "udp" || row[3] === TCP_LISTEN)
      .map((row) => ({ kind, address: addressOf(row[1]!), inode: row[9] }));
  const unix = rows("unix")
    .filter((row) => row[3] === UNIX_LISTEN)
    .map((row) => ({ kind: "unix" as const, address: row[7] ?? "", inode: row[6] }));
  const all = [...ofProtocol("tcp"), ...ofProtocol("udp"), ...unix];
  return processTree(pid).flatMap((owner) => {
    const files = openFiles(owner);
    return all
      .filter(({ inode }) => files.includes(`socket:[${inode}]`))
      .map(({ kind, address }) => ({ kind, address, isOfChild: owner !== pid }));
  });
}

/**
 * Returns a test of whether a process, or one of its present descendants, has a TCP socket with a local port.
 * Only for Linux and IPv4. The kernel needs many milliseconds to list all sockets, so the test doesn't block:
 * links in this process must go on meanwhile.
 */
export function portOwnershipTest(pid: number): (port: number) => Promise<boolean> {
  const owners = processTree(pid);
  return async (port) => {
    const ending = `:${port.toString(16).toUpperCase().padStart(4, "0")}`;
    const lines = (await readFile("/proc/net/tcp", "utf8"))
      .split("\n")
      .filter((line) => line.includes(ending));
    const sockets = lines.map(cellsOf).filter((row) => row[1]!.endsWith(ending));
    const files = owners.flatMap(openFiles);
    return sockets.some((row) => files.includes(`socket:[${row[9]}]`));
  };
}

/**
 * Requests a key at each TCP address, from a process without credentials, which belongs to another user if
 * the tests run as root.
 *
 * @param enter The command that enters the network of these addresses.
 * @returns For each address what it gave: `key by PROTOCOL`, `metrics`, and `broker` if a broker took the
 *   connection.
 */
export async function probeWithoutCredentials(
  addresses: readonly string[],
  { cluster, key, value }: Readonly<Record<"cluster" | "key" | "value", string>>,
  enter: readonly string[] = [],
): Promise<readonly (readonly string[])[]> {
  const script = join(__dirname, "outsider.mjs");
  const [program, ...args] = [...enter, nodeExecutable, script, cluster, key, value, ...addresses];
  return JSON.parse(await succeed(program!, args)) as string[][];
}

function rowsOf(pid: number, table: string): string[][] {
  return readFileSync(`/proc/${pid}/net/${table}`, "utf8").split("\n").slice(1, -1).map(cellsOf);
}

function cellsOf(line: string): string[] {
  return line.trim().split(/\s+/);
}

function openFiles(pid: number): string[] {
  return readdirSync(`/proc/${pid}/fd`).flatMap((file) => {
    try {
      return [readlinkSync(`/proc/${pid}/fd/${file}`)];
    } catch {
      return []; // closed meanwhile
    }
  });
}

function addressOf(text: string): string {
  const [host = "", port = ""] = text.split(":");
  const isIpv4 = host.length === 8 && host !== "00000000";
  const isLoopback6 = host === "00000000000000000000000001000000";
  let name = "127.0.0.1";
  if (isIpv4) name = Buffer.from(host, "hex").reverse().join(".");
  else if (isLoopback6) name = "[::1]";
  return `${name}:${parseInt(port, 16)}`;
}
