import { once } from "node:events";
import { lookup } from "node:dns/promises";
import { lstat, unlink } from "node:fs/promises";
import { connect, createServer, isIP, type AddressInfo, type ListenOptions, type Server } from "node:net";
import { parseListenUrl, socketPathOf, withPort } from "@quorate/options";

/**
 * The maximum length of a Unix socket's path. The operating system silently truncates longer paths (unix(7):
 * 108 bytes including the final NUL, and 104 on macOS).
 */
const SOCKET_PATH_BYTES_MAX = process.platform === "darwin" ? 103 : 107;

/**
 * The ports on which this process listens on a specific host address rather than on `0.0.0.0`. The set is
 * global, because the listeners belong to independent components.
 */
const portsBoundToSpecificHosts = new Set<number>();

/**
 * Registers the URLs on which this process will listen, to avoid port conflicts between its own listeners. A
 * listener on `0.0.0.0:PORT` normally binds IPv6 too, which would conflict with a listener on `[::1]:PORT`.
 * So if a specific address is registered for the port, the `0.0.0.0` listener binds only IPv4, whichever
 * listener starts first.
 */
export function registerListenUrls(urls: readonly string[]): void {
  for (const url of urls) {
    const port = /^(?!unix)\w+:\/\/(?!0\.0\.0\.0:).*:([1-9]\d*)$/.exec(url)?.[1];
    if (port !== undefined) portsBoundToSpecificHosts.add(Number(port));
  }
}

/**
 * Makes `server` listen on the URL of a TCP address or a Unix socket (see the schema `listenUrl`). A socket
 * file that an exited process has left behind is replaced.
 *
 * @returns The URL with the real port, because port 0 lets the system choose one.
 * @throws {ListenError} The address can't be used, usually because another process uses it.
 */
export async function listenOn(server: Server, url: string): Promise<string> {
  const socketPath = socketPathOf(url);
  try {
    if (socketPath === undefined) await listenOnTcp(server, url);
    else await listenOnUnixSocket(server, socketPath);
  } catch (cause) {
    throw new ListenError(socketPath ?? url.replace(/^https?:\/\//, ""), { cause: cause as Error });
  }
  // If `accept` fails for lack of descriptors or memory, only that connection is lost. The server keeps
  // running.
  server.on("error", (error: NodeJS.ErrnoException) => {
    if (error.syscall !== "accept") throw error;
  });
  return socketPath === undefined ? withPort(url, (server.address() as AddressInfo).port) : url;
}

/**
 * Checks that each address can be bound now, so that a process can refuse to start before it has changed
 * anything. Also registers the URLs with {@link registerListenUrls}.
 *
 * @throws {ListenError} An address can't be used.
 */
export async function ensureAddressesFree(urls: readonly string[]): Promise<void> {
  registerListenUrls(urls);
  for (const url of urls) {
    const server = createServer();
    await listenOn(server, url);
    await new Promise((resolve) => server.close(resolve));
  }
}

/** Listens on a TCP address. As in Go programs such as etcd, `0.0.0.0` means all IPv4 and IPv6 addresses. */
async function listenOnTcp(server: Server, url: string): Promise<void> {
  const address = await resolveListenAddress(url);
  if (address.host !== "0.0.0.0" || portsBoundToSpecificHosts.has(address.port))
    return startListening(server, address);
  // Falls back to IPv4, because the machine may have no IPv6, or another program may use this port on IPv6.
  await startListening(server, { ...address, host: "::" }).catch(() => startListening(server, address));
}

/**
 * Resolves the host of a listen URL. IPv4 is preferred, as in Go servers, so that `localhost` resolves to
 * 127.0.0.1, to which most clients connect.
 */
async function resolveListenAddress(url: string): Promise<{ host: string; port: number }> {
  const { host, port } = parseListenUrl(url);
  if (isIP(host) !== 0) return { host, port };
  const addresses = await lookup(host, { all: true });
  return { host: (addresses.find(({ family }) => family === 4) ?? addresses[0]!).address, port };
}

async function listenOnUnixSocket(server: Server, path: string): Promise<void> {
  if (Buffer.byteLength(path) > SOCKET_PATH_BYTES_MAX)
    throw new Error(`the path of a unix socket has at most ${SOCKET_PATH_BYTES_MAX} bytes`);
  try {
    await startListening(server, { path });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EADDRINUSE" || !(await isStaleSocketFile(path)))
      throw error;
    await unlink(path);
    await startListening(server, { path });
  }
}

async function startListening(server: Server, options: ListenOptions): Promise<void> {
  await once(server.listen(options), "listening");
}

/**
 * Returns true for a Unix socket file on which no process listens.
 *
 * @throws {Error} The file is not a socket, and so must not be deleted.
 */
async function isStaleSocketFile(path: string): Promise<boolean> {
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
