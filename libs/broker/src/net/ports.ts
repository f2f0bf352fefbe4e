import { createSocket } from "node:dgram";
import { createServer, connect } from "node:net";

/** Returns whether a port is free. Another process may take it directly afterwards. */
export function isPortFree(host: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", () => resolve(false));
    server.listen({ host, port, exclusive: true }, () => server.close(() => resolve(true)));
  });
}

/** Returns `preferred` if it is free, else a port that the system chooses. 0 prefers none. */
export async function freePort(host: string, preferred: number): Promise<number> {
  if (preferred > 0 && (await isPortFree(host, preferred))) return preferred;
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once("error", reject);
    server.listen({ host, port: 0 }, () => {
      const address = server.address();
      const port = typeof address === "object" && address !== null ? address.port : 0;
      server.close(() => resolve(port));
    });
  });
}

/**
 * Keeps other members and development clusters from choosing a port until its server listens. It takes the UDP port with the same number, which
 * none of them uses.
 *
 * @returns How to release it, or `undefined` if another process holds it.
 */
export function holdPort(host: string, port: number): Promise<(() => void) | undefined> {
  return new Promise((resolve) => {
    const socket = createSocket(host.includes(":") ? "udp6" : "udp4").unref();
    socket.once("error", () => resolve(undefined));
    socket.bind({ address: host, port, exclusive: true }, () => resolve(() => socket.close()));
  });
}

/** The ports of a development cluster that starts. Two may start at the same time. */
export class HeldPorts implements Disposable {
  readonly #releases: (() => void)[] = [];

  /** Returns the first of `preferred` that is free, else a port that the system chooses. */
  async choose(host: string, preferred: readonly number[]): Promise<number> {
    for (const port of preferred) if (await this.take(host, port)) return port;
    return await freePort(host, 0);
  }

  /** Returns false if another process uses or holds the port. */
  async take(host: string, port: number): Promise<boolean> {
    const release = await holdPort(host, port);
    if (release === undefined) return false;
    this.#releases.push(release);
    return await isPortFree(host, port);
  }

  [Symbol.dispose](): void {
    for (const release of this.#releases.splice(0)) release();
  }
}

/** Returns whether a server accepts a connection within `timeoutMs`. */
export function accepts(host: string, port: number, timeoutMs: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, timeout: timeoutMs });
    const end = (accepted: boolean): void => {
      socket.destroy();
      resolve(accepted);
    };
    socket.once("connect", () => end(true));
    socket.once("timeout", () => end(false));
    socket.once("error", () => end(false));
  });
}

/** Returns host and port of a `nats://` or `http://` address. Default port: 4222. */
export function addressOf(url: string): { readonly host: string; readonly port: number } {
  const { hostname, port } = new URL(url);
  return { host: hostname.replace(/^\[|\]$/g, ""), port: port === "" ? 4222 : Number(port) };
}
