import { randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
import { createServer, connect, type AddressInfo } from "node:net";

const LOOPBACK = "127.0.0.1";
/** Below the ports that systems use for outgoing connections, which could take a chosen port before its use. */
const RESERVED = { lowest: 10_000, highest: 32_000, missesMax: 1000 };
/** Above the ports that Linux uses for outgoing connections, and away from those that people give their servers. */
const SPARE = { lowest: 61_000, highest: 65_536, tries: 20 };

/** Listens for a moment. @returns The port, which the system chooses in place of 0. */
function tryPort(host: string, port: number): Promise<number> {
  return new Promise((resolve, reject) => {
    const server = createServer().once("error", reject);
    server.listen({ host, port, exclusive: true }, () => {
      const address = server.address() as AddressInfo;
      server.close(() => resolve(address.port));
    });
  });
}

/** Returns whether a port is free. Another process may take it directly afterwards. */
export async function isPortFree(host: string, port: number): Promise<boolean> {
  return (await tryPort(host, port).catch(() => undefined)) !== undefined;
}

/** Returns `preferred` if it is free, else a port that the system chooses. */
export function freePort(host = LOOPBACK, preferred = 0): Promise<number> {
  return tryPort(host, preferred).catch(() => tryPort(host, 0));
}

/**
 * Keeps other members and clusters from choosing a port until its server listens. It takes the UDP port with the same number, which
 * none of them uses.
 *
 * @returns How to release it, or `undefined` if another process holds it.
 */
function holdPort(host: string, port: number): Promise<(() => void) | undefined> {
  return new Promise((resolve) => {
    const socket = createSocket(host.includes(":") ? "udp6" : "udp4").unref();
    socket.once("error", () => resolve(undefined));
    socket.bind({ address: host, port, exclusive: true }, () => resolve(() => socket.close()));
  });
}

/** The ports of a member or a cluster. Others that start at the same time don't take them, nor those of a server that is down. */
export class PortReservations implements Disposable {
  readonly #releases: (() => void)[] = [];

  /** Returns the first of `preferred` that is free, else a spare port. One that the system chooses could be gone before its server listens. */
  async choose(host: string, preferred: readonly number[]): Promise<number> {
    const spare = Array.from({ length: SPARE.tries }, () => randomInt(SPARE.lowest, SPARE.highest));
    for (const port of [...preferred, ...spare]) if (await this.take(host, port)) return port;
    return await freePort(host);
  }

  /** Returns free ports of the loopback address that no outgoing connection can take. */
  async reserve(count: number): Promise<number[]> {
    const { lowest, highest, missesMax } = RESERVED;
    const ports: number[] = [];
    for (let tries = 0; ports.length < count; tries += 1) {
      if (tries > count + missesMax)
        throw new Error(`There are no ${count} free ports from ${lowest} to ${highest}`);
      const port = randomInt(lowest, highest);
      if (await this.take(LOOPBACK, port)) ports.push(port);
    }
    return ports;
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
