import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { isEncryptedUrl, socketPathOf } from "@quorate/service";
import { freePort } from "@quorate/programs";
import type { BrokerRoutes, RoutesDependencies, RoutesOptions, RunningBroker } from "./broker-routes";
import { LoopbackTls } from "./loopback-tls";
import { Notices } from "./notices";
import { PeerEntrance } from "./peer-entrance";
import { PeerExits } from "./peer-exits";
import type { PeerOptions } from "./peer-options";
import { peerDialerOf, peerTlsOf } from "./peer-tls";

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
  { advertised, others, folder }: RoutesOptions & { readonly folder: string },
  { logger, revoked }: RoutesDependencies,
): Promise<BrokerRoutes> {
  const notices = new Notices(logger);
  const loopback = new LoopbackTls();
  const brokerPort = await freePort();
  const known = new Set([...advertised, ...others, NOWHERE].map(addressOf));
  let broker: RunningBroker | undefined;
  const connect = (peerUrl: string): void => {
    const address = addressOf(peerUrl);
    if (broker === undefined || known.has(address) || known.size > PEERS_MAX) return;
    known.add(address);
    void exits.open(peerUrl).then((url) => {
      peers.push(url);
      broker?.connectTo(peers);
    });
  };
  const scheme = options.listenPeerUrls.some(isEncryptedUrl) ? "https" : "http";
  const heardOf = (address: string): void => connect(`${scheme}://${address}`);
  const entrance = new PeerEntrance(
    { brokerPort, tls: peerTlsOf(options) },
    { loopback, logger, heardOf, revoked },
  );
  // As in etcd, the files don't matter if no URL is encrypted.
  const isEncrypted = [...options.listenPeerUrls, ...advertised, ...others].some(isEncryptedUrl);
  const tls = isEncrypted ? peerDialerOf(options, { logger, revoked }) : undefined;
  const exits = new PeerExits({ tls, loopback, notices, heardOf });
  await entrance.listen(options.listenPeerUrls);
  const peers = await Promise.all(others.map((url) => exits.open(url)));
  const [cert, key] = [join(folder, "loopback.pem"), join(folder, "loopback.key")];
  await writeFile(cert, loopback.cert, { mode: 0o600 });
  await writeFile(key, loopback.key, { mode: 0o600 });
  return {
    plan: {
      peerUrl: `https://127.0.0.1:${brokerPort}`,
      // Brokers of members without a relay connect to it when they hear of this one.
      advertisedPeerUrl: advertised.find((url) => socketPathOf(url) === undefined) ?? NOWHERE,
      peers,
      tls: { cert, key, trustedCa: cert },
    },
    started: (running) => {
      broker = running;
    },
    connect: (peerUrls) => peerUrls.forEach(connect),
    close: () => {
      entrance.close();
      exits.close();
    },
  };
}

function addressOf(url: string): string {
  return url.slice(url.indexOf("://") + 3);
}
