import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { join } from "node:path";

import { succeed } from "./child-process";
import { processTree } from "./process-tree";
import { nodeExecutable } from "./repository";

/** A socket at which a process waits for others. */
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
  const rows = (table: string): string[][] =>
    readFileSync(`/proc/${pid}/net/${table}`, "utf8")
      .split("\n")
      .slice(1, -1)
      .map((line) => line.trim().split(/\s+/));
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
 * Asks for a key at each TCP address from a process without credentials, which belongs to another user if the tests run as root.
 *
 * @returns For each address what it gave: `key by PROTOCOL`, `metrics`, and `broker` if a broker took the connection.
 */
export async function gainsOfOutsider(
  addresses: readonly string[],
  { cluster, key, value }: Readonly<Record<"cluster" | "key" | "value", string>>,
): Promise<readonly (readonly string[])[]> {
  const script = join(__dirname, "outsider.mjs");
  return JSON.parse(await succeed(nodeExecutable, [script, cluster, key, value, ...addresses])) as string[][];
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
  const name = isIpv4 ? Buffer.from(host, "hex").reverse().join(".") : isLoopback6 ? "[::1]" : "127.0.0.1";
  return `${name}:${parseInt(port, 16)}`;
}
