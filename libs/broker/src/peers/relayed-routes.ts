import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { isEncryptedUrl, socketPathOf } from "@quorate/options";
import { PortReservations } from "@quorate/programs";
import type { BrokerRoutes, RoutesDependencies, RoutesOptions, RunningBroker } from "./broker-routes";
import { LoopbackTls } from "./loopback-tls";
import { effectiveUrlMapper, type PeerOptions } from "./peer-options";
import { PeerRelay } from "./peer-relay";
import { createPeerDialer, peerServerTls } from "./peer-tls";
import { RouteList } from "./route-list";

/**
 * The peer URL that a member advertises if it has only unix sockets. The domain `.invalid` never resolves
 * (RFC 2606).
 */
const UNREACHABLE_URL = "http://unix.invalid:1";
/**
 * The maximum number of peer addresses that are remembered. No cluster has that many members, even over the
 * years.
 */
const PEERS_MAX = 100;

/**
 * Creates broker routes that go through a relay in this process, for peer options that nats-server doesn't
 * support. The relay listens at the peer URLs and connects to the other members. The broker talks only to the
 * relay, over loopback connections.
 *
 * @param directory Directory for the broker's files.
 * @throws {Error} An address is taken, or a certificate can't be used.
 */
export async function relayedRoutes(
  options: PeerOptions,
  {
    advertised: advertisedPeerUrls,
    others: otherPeerUrls,
    laterPeerUrls = [],
    directory,
  }: RoutesOptions & { readonly directory: string },
  { logger, revoked }: RoutesDependencies,
): Promise<BrokerRoutes> {
  const loopbackTls = new LoopbackTls();
  const portReservations = new PortReservations();
  const brokerPort = await portReservations.choose("127.0.0.1", []);
  const knownPeerAddresses = new Set(
    [...advertisedPeerUrls, ...otherPeerUrls, UNREACHABLE_URL].map(withoutScheme),
  );
  const routes = new RouteList();
  const toEffectiveUrl = effectiveUrlMapper(options, [...otherPeerUrls, ...laterPeerUrls]);
  const openTunnel = (url: string): Promise<string> =>
    relay.openTunnel(toEffectiveUrl(url), { tls: dialer, own: options });
  let broker: RunningBroker | undefined;
  const connect = (peerUrl: string): void => {
    const address = withoutScheme(peerUrl);
    if (broker === undefined || knownPeerAddresses.has(address) || knownPeerAddresses.size > PEERS_MAX)
      return;
    knownPeerAddresses.add(address);
    void openTunnel(peerUrl).then((url) => {
      routes.add(peerUrl, url);
      broker?.connectTo(routes.urls);
    });
  };
  const scheme = options.listenPeerUrls.some(isEncryptedUrl) ? "https" : "http";
  const onGossip = (address: string): void => connect(`${scheme}://${address}`);
  const relay = new PeerRelay({ loopback: loopbackTls, logger, onGossip, revoked });
  const tls = peerServerTls(options);
  // As in etcd, the certificate files are not used for dialing if no peer URL is encrypted.
  const isEncrypted = [...options.listenPeerUrls, ...advertisedPeerUrls, ...otherPeerUrls, ...laterPeerUrls]
    .map(toEffectiveUrl)
    .some(isEncryptedUrl);
  const dialer = isEncrypted ? createPeerDialer(options, { logger, revoked }) : undefined;
  for (const url of options.listenPeerUrls) await relay.accept(toEffectiveUrl(url), brokerPort, tls);
  for (const url of otherPeerUrls) routes.add(url, await openTunnel(url));
  const certPath = join(directory, "loopback.pem");
  const keyPath = join(directory, "loopback.key");
  await writeFile(certPath, loopbackTls.cert, { mode: 0o600 });
  await writeFile(keyPath, loopbackTls.key, { mode: 0o600 });
  return {
    plan: {
      peerUrl: `https://127.0.0.1:${brokerPort}`,
      // Other brokers learn this URL through gossip. Those that connect directly, without a relay, then dial
      // it.
      advertisedPeerUrl: advertisedPeerUrls.find((url) => socketPathOf(url) === undefined) ?? UNREACHABLE_URL,
      peers: routes.urls,
      tls: { cert: certPath, key: keyPath, trustedCa: certPath },
    },
    started: (runningBroker) => {
      broker = runningBroker;
    },
    listening: () => portReservations[Symbol.dispose](),
    connect: (peerUrls) => peerUrls.forEach(connect),
    redial: (peerUrls) => routes.redial(peerUrls, broker),
    close: () => {
      portReservations[Symbol.dispose]();
      relay.close();
    },
  };
}

function withoutScheme(url: string): string {
  return url.slice(url.indexOf("://") + 3);
}
