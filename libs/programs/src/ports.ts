import { randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
import { createServer, connect, type AddressInfo } from "node:net";

const LOOPBACK = "127.0.0.1";
/**
 * The range from which `reserve` picks random ports. It gives up after `missesMax` ports that were taken. The
 * range lies below the ephemeral ports, so that no outgoing connection takes a chosen port before its server
 * listens.
 */
const RESERVED_RANGE = { lowest: 10_000, highest: 32_000, missesMax: 1000 };
/**
 * The range from which `choose` picks up to `tries` random ports if all preferred ports are taken. The range
 * lies above Linux's ephemeral ports, and away from the ports that people usually give their servers.
 */
const FALLBACK_RANGE = { lowest: 61_000, highest: 65_536, tries: 20 };

/**
 * Binds a port and releases it again.
 *
 * @returns The port, which the system chooses if `port` is 0.
 */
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
 * Locks a TCP port number, so that other Quorate processes don't choose it before its server listens. The
 * lock works by binding the UDP port with the same number, which Quorate uses for nothing else.
 *
 * @returns A function that releases the lock, or `undefined` if another process holds it.
 */
function lockPort(host: string, port: number): Promise<(() => void) | undefined> {
  return new Promise((resolve) => {
    const socket = createSocket(host.includes(":") ? "udp6" : "udp4").unref();
    socket.once("error", () => resolve(undefined));
    socket.bind({ address: host, port, exclusive: true }, () => resolve(() => socket.close()));
  });
}

/**
 * Reserves the ports of a member or a cluster. Other members and clusters don't choose them, even while their
 * server is not listening.
 */
export class PortReservations implements Disposable {
  readonly #lockReleasers: (() => void)[] = [];

  /**
   * Reserves the first of `preferred` that is free, or else a fallback port. An ephemeral port is the last
   * resort, because it could be taken before its server listens.
   */
  async choose(host: string, preferred: readonly number[]): Promise<number> {
    const fallbackPorts = Array.from({ length: FALLBACK_RANGE.tries }, () =>
      randomInt(FALLBACK_RANGE.lowest, FALLBACK_RANGE.highest),
    );
    for (const port of [...preferred, ...fallbackPorts]) if (await this.tryReserve(host, port)) return port;
    return await freePort(host);
  }

  /** Returns free ports of the loopback address that no outgoing connection can take. */
  async reserve(count: number): Promise<number[]> {
    const { lowest, highest, missesMax } = RESERVED_RANGE;
    const ports: number[] = [];
    for (let tries = 0; ports.length < count; tries += 1) {
      if (tries > count + missesMax)
        throw new Error(`There are no ${count} free ports from ${lowest} to ${highest}`);
      const port = randomInt(lowest, highest);
      if (await this.tryReserve(LOOPBACK, port)) ports.push(port);
    }
    return ports;
  }

  /** Tries to reserve one port. Returns false if another process uses it or has reserved it. */
  async tryReserve(host: string, port: number): Promise<boolean> {
    const release = await lockPort(host, port);
    if (release === undefined) return false;
    this.#lockReleasers.push(release);
    return await isPortFree(host, port);
  }

  [Symbol.dispose](): void {
    for (const release of this.#lockReleasers.splice(0)) release();
  }
}

/** Returns whether a server accepts a connection within `timeoutMs`. */
export function acceptsConnections(host: string, port: number, timeoutMs: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, timeout: timeoutMs });
    const finish = (isAccepted: boolean): void => {
      socket.destroy();
      resolve(isAccepted);
    };
    socket.once("connect", () => finish(true));
    socket.once("timeout", () => finish(false));
    socket.once("error", () => finish(false));
  });
}

/** Returns host and port of a `nats://` or `http://` address. Default port: 4222. */
export function parseHostAndPort(url: string): { readonly host: string; readonly port: number } {
  const { hostname, port } = new URL(url);
  return { host: hostname.replace(/^\[|\]$/g, ""), port: port === "" ? 4222 : Number(port) };
}
