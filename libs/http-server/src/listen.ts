import { once } from "node:events";
import { lookup } from "node:dns/promises";
import { lstat, unlink } from "node:fs/promises";
import { connect, createServer, isIP, type AddressInfo, type ListenOptions, type Server } from "node:net";
import { parseListenUrl, socketPathOf, withPort } from "@quorate/options";

/**
 * The longest path of a Unix socket. The system silently truncates longer paths (unix(7): 108 bytes with the
 * final zero; macOS has 4 less).
 */
const SOCKET_PATH_BYTES_MAX = process.platform === "darwin" ? 103 : 107;

/**
 * The ports on which this process listens at a specific host, that is, not at `0.0.0.0`. The set is global,
 * because the listeners belong to components that don't know each other.
 */
const portsOfSpecificHosts = new Set<number>();

/**
 * Registers the URLs on which this process will listen. A listener on `0.0.0.0:P` normally binds IPv6 too. It
 * doesn't if an address such as `[::1]:P` is registered, whichever of the two starts first.
 */
export function registerListenUrls(urls: readonly string[]): void {
  for (const url of urls) {
    const port = /^(?!unix)\w+:\/\/(?!0\.0\.0\.0:).*:([1-9]\d*)$/.exec(url)?.[1];
    if (port !== undefined) portsOfSpecificHosts.add(Number(port));
  }
}

/**
 * Makes `server` listen on a URL of the `listenUrl` schema. A stale socket file, whose process has exited, is
 * replaced.
 *
 * @returns The URL with the real port, because port 0 lets the system choose one.
 * @throws {ListenError} The address can't be used, usually because another process uses it.
 */
export async function listenOn(server: Server, url: string): Promise<string> {
  const path = socketPathOf(url);
  try {
    if (path === undefined) await listenOnTcp(server, url);
    else await listenOnSocket(server, path);
  } catch (cause) {
    throw new ListenError(path ?? url.replace(/^https?:\/\//, ""), { cause: cause as Error });
  }
  // If `accept` fails for lack of descriptors or memory, only that connection is lost. The server keeps
  // running.
  server.on("error", (error: NodeJS.ErrnoException) => {
    if (error.syscall !== "accept") throw error;
  });
  return path === undefined ? withPort(url, (server.address() as AddressInfo).port) : url;
}

/**
 * Checks that each address can be bound now, so that a process can refuse to start before it has done
 * anything. It also calls {@link registerListenUrls}.
 *
 * @throws {ListenError} The first address that can't be used.
 */
export async function ensureAddressesFree(urls: readonly string[]): Promise<void> {
  registerListenUrls(urls);
  for (const url of urls) {
    const server = createServer();
    await listenOn(server, url);
    await new Promise((resolve) => server.close(resolve));
  }
}

/**
 * Listens on a TCP address. As in every Go program, `0.0.0.0` stands for all addresses, those of IPv6 too.
 */
async function listenOnTcp(server: Server, url: string): Promise<void> {
  const address = await resolveListenAddress(url);
  if (address.host !== "0.0.0.0" || portsOfSpecificHosts.has(address.port))
    return startListening(server, address);
  // Falls back to IPv4, because the machine may have no IPv6, or another program may use this port on IPv6.
  await startListening(server, { ...address, host: "::" }).catch(() => startListening(server, address));
}

/**
 * Resolves the host of a listen URL. Prefers IPv4, as Go does for a server: `localhost` must be the 127.0.0.1
 * that most clients connect to.
 */
async function resolveListenAddress(url: string): Promise<{ host: string; port: number }> {
  const { host, port } = parseListenUrl(url);
  if (isIP(host) !== 0) return { host, port };
  const addresses = await lookup(host, { all: true });
  return { host: (addresses.find(({ family }) => family === 4) ?? addresses[0]!).address, port };
}

async function listenOnSocket(server: Server, path: string): Promise<void> {
  if (Buffer.byteLength(path) > SOCKET_PATH_BYTES_MAX)
    throw new Error(`the path of a unix socket has at most ${SOCKET_PATH_BYTES_MAX} bytes`);
  try {
    await startListening(server, { path });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EADDRINUSE" || !(await isStale(path))) throw error;
    await unlink(path);
    await startListening(server, { path });
  }
}

async function startListening(server: Server, options: ListenOptions): Promise<void> {
  await once(server.listen(options), "listening");
}

/**
 * True for a socket file on which no process listens.
 *
 * @throws {Error} The file is no socket. Such a file is never deleted.
 */
async function isStale(path: string): Promise<boolean> {
  if (!(await lstat(path)).isSocket()) throw new Error("this file exists, and is no socket");
  return new Promise((resolve) => {
    const probe = connect({ path });
    probe.once("connect", () => {
      probe.destroy();
      resolve(false);
    });
    probe.once("error", (error: NodeJS.ErrnoException) => resolve(error.code === "ECONNREFUSED"));
  });
}

/** A server can't listen on an address, usually because another process uses it. */
export class ListenError extends Error {
  override readonly name = "ListenError";
  readonly code = "listen";
  readonly isInUse: boolean;

  constructor(
    readonly address: string,
    options: { readonly cause: Error },
  ) {
    const inUse = (options.cause as NodeJS.ErrnoException).code === "EADDRINUSE";
    const reason = inUse
      ? "another process does (EADDRINUSE). Stop it, or give each process its own --listen-* addresses, also in the environment."
      : options.cause.message;
    super(`Cannot listen on ${address}: ${reason}`, options);
    this.isInUse = inUse;
  }
}
