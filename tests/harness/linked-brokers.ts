import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { brokerConfig, type RoutesPlan } from "@quorate/broker";
import { acceptsConnections, findNatsServer } from "@quorate/programs";

import { eventually } from "./eventually";
import { ManagedProcess } from "./managed-process";
import { freePorts } from "./ports";
import { TcpLink } from "./tcp-link";

export type BrokerTls = NonNullable<RoutesPlan["tls"]>;

export interface Broker {
  readonly name: string;
  readonly clientPort: number;
  /** The direct address, not through a link. */
  readonly url: string;
  readonly process: ManagedProcess;
}

/** The connection between two brokers. */
export interface Route {
  readonly brokers: readonly [string, string];
  readonly link: TcpLink;
}

const LISTENS_WITHIN_MS = 10_000;

/**
 * Clustered NATS brokers whose routes all use links that can be broken. The brokers don't announce any
 * addresses, because servers and clients would use them to bypass the links.
 */
export class LinkedBrokers implements AsyncDisposable {
  private constructor(
    readonly brokers: readonly Broker[],
    readonly routes: readonly Route[],
  ) {}

  /**
   * @param directory For the configuration files.
   * @param logs For the brokers' output.
   * @param tls With it, the brokers demand certificates from services and from each other.
   */
  static async start(
    count: number,
    directory: string,
    logs: string,
    tls?: BrokerTls,
  ): Promise<LinkedBrokers> {
    const program = findNatsServer();
    if (program === undefined) throw new Error("Cannot start brokers: nats-server is not installed");
    const ports = await freePorts(2 * count);
    const routes: Route[] = [];
    const brokers: Broker[] = [];
    for (let index = 0; index < count; index += 1) {
      const name = `broker${index + 1}`;
      const clientPort = ports[2 * index]!;
      const routePort = ports[2 * index + 1]!;
      // Each broker connects only to those before it, so that there is one route between two brokers.
      const newRoutes = await Promise.all(
        brokers.map(async (other, to) => {
          return { brokers: [name, other.name] as const, link: await linkTo(ports[2 * to + 1]!, ports) };
        }),
      );
      routes.push(...newRoutes);
      mkdirSync(join(directory, name), { recursive: true });
      const path = join(directory, name, "nats-server.conf");
      const url = `nats://127.0.0.1:${clientPort}`;
      const cluster = {
        cluster: "chaos",
        peerUrl: `nats://127.0.0.1:${routePort}`,
        // Other brokers would connect to the announced address, so this one has no listener.
        advertisedPeerUrl: "nats://127.0.0.1:1",
        peers: newRoutes.map(({ link }) => `nats://127.0.0.1:${link.port}`),
        hidesBrokers: true,
        tls,
      };
      writeFileSync(path, brokerConfig({ name, listenUrl: url, routes: cluster }) + clientTlsText(tls));
      const process = new ManagedProcess({
        command: [program, "-c", path],
        logPath: join(logs, `${name}.log`),
      });
      process.start();
      brokers.push({ name, clientPort, url, process });
    }
    for (const { name, clientPort } of brokers)
      await eventually(`${name} to listen`, { withinMs: LISTENS_WITHIN_MS }, () =>
        acceptsConnections("127.0.0.1", clientPort, LISTENS_WITHIN_MS),
      );
    return new LinkedBrokers(brokers, routes);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { process } of this.brokers) await process.kill();
    for (const { link } of this.routes) await link[Symbol.asyncDispose]();
  }
}

function clientTlsText(tls: BrokerTls | undefined): string {
  if (tls === undefined) return "";
  const { cert, key, trustedCa } = tls;
  return `\ntls { cert_file: "${cert}", key_file: "${key}", ca_file: "${trustedCa}", verify: true, timeout: 10 }\n`;
}

/** Opens a link on a port that no broker is about to use. */
async function linkTo(port: number, reservedPorts: readonly number[]): Promise<TcpLink> {
  const link = await TcpLink.open(port);
  if (!reservedPorts.includes(link.port)) return link;
  const other = await linkTo(port, reservedPorts);
  await link[Symbol.asyncDispose]();
  return other;
}
