import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { isEncryptedUrl, socketPathOf } from "@quorate/options";
import { PortReservations } from "@quorate/programs";
import type { BrokerRoutes, RoutesDependencies, RoutesOptions, RunningBroker } from "./broker-routes";
import { LoopbackTls } from "./loopback-tls";
import { spokenUrls, type PeerOptions } from "./peer-options";
import { PeerRelay } from "./peer-relay";
import { peerDialerOf, peerTlsOf } from "./peer-tls";
import { RouteList } from "./route-list";

/** Advertised by a member that has only unix sockets. Nobody can connect there (RFC 2606). */
const NOWHERE = "http://unix.invalid:1";
/** More members than any cluster has, also over the years. */
const PEERS_MAX = 100;

/**
 * This process listens at the peer URLs and connects to the other members, since nats-server doesn't know what the options demand. The
 * broker speaks only with this process: both directions pass through the loopback address.
 *
 * @param folder Directory for the broker's files.
 * @throws {Error} An address is taken, or a certificate can't be used.
 */
export async function relayedRoutes(
  options: PeerOptions,
  { advertised, others, later = [], folder }: RoutesOptions & { readonly folder: string },
  { logger, revoked }: RoutesDependencies,
): Promise<BrokerRoutes> {
  const loopback = new LoopbackTls();
  const ports = new PortReservations();
  const brokerPort = await ports.choose("127.0.0.1", []);
  const known = new Set([...advertised, ...others, NOWHERE].map(addressOf));
  const routes = new RouteList();
  const spoken = spokenUrls(options, [...others, ...later]);
  const addressFor = (url: string): Promise<string> =>
    relay.addressFor(spoken(url), { tls: dialer, own: options });
  let broker: RunningBroker | undefined;
  const connect = (peerUrl: string): void => {
    const address = addressOf(peerUrl);
    if (broker === undefined || known.has(address) || known.size > PEERS_MAX) return;
    known.add(address);
    void addressFor(peerUrl).then((url) => {
      routes.add(peerUrl, url);
      broker?.connectTo(routes.urls);
    });
  };
  const scheme = options.listenPeerUrls.some(isEncryptedUrl) ? "https" : "http";
  const heardOf = (address: string): void => connect(`${scheme}://${address}`);
  const relay = new PeerRelay({ loopback, logger, heardOf, revoked });
  const tls = peerTlsOf(options);
  // As in etcd, the files don't matter if no URL is encrypted.
  const isEncrypted = [...options.listenPeerUrls, ...advertised, ...others, ...later]
    .map(spoken)
    .some(isEncryptedUrl);
  const dialer = isEncrypted ? peerDialerOf(options, { logger, revoked }) : undefined;
  for (const url of options.listenPeerUrls) await relay.accept(spoken(url), brokerPort, tls);
  for (const url of others) routes.add(url, await addressFor(url));
  const cert = join(folder, "loopback.pem");
  const key = join(folder, "loopback.key");
  await writeFile(cert, loopback.cert, { mode: 0o600 });
  await writeFile(key, loopback.key, { mode: 0o600 });
  return {
    plan: {
      peerUrl: `https://127.0.0.1:${brokerPort}`,
      // Brokers of members without a relay connect to it when they hear of this one.
      advertisedPeerUrl: advertised.find((url) => socketPathOf(url) === undefined) ?? NOWHERE,
      peers: routes.urls,
      tls: { cert, key, trustedCa: cert },
    },
    started: (running) => {
      broker = running;
    },
    listening: () => ports[Symbol.dispose](),
    connect: (peerUrls) => peerUrls.forEach(connect),
    redial: (peerUrls) => routes.redial(peerUrls, broker),
    close: () => {
      ports[Symbol.dispose]();
      relay.close();
    },
  };
}

function addressOf(url: string): string {
  return url.slice(url.indexOf("://") + 3);
}
