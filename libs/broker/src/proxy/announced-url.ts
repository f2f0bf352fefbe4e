// A member that listens for applications on all addresses must name one of them to NATS clients, which fail
// over to it. The address of the default route is a poor guess: in a cloud it is often the public one, which
// is firewalled and in no certificate. The operator has already said where clients reach this member, so that
// host comes first. But a client URL may also name a load balancer or a forwarded port, which doesn't lead to
// the NATS port. So the host counts only if it is known to stand for this machine.
import type { networkInterfaces } from "node:os";

/** The URLs that a member advertises for etcd's API and to other members. */
export interface AdvertisedUrls {
  readonly clients: readonly string[];
  readonly peers: readonly string[];
}

/** The host of a URL that has no zone, in brackets for IPv6. */
const HOST = /(?<=:\/\/)(?:\[[0-9a-f:]+\]|[^/:[]+)(?=:\d)/i;
const LOOPBACK_OR_WILDCARD = /^(?:localhost|127\.[\d.]+|0\.0\.0\.0|\[::1?\])$/i;

/**
 * Returns the address that NATS clients learn for a member that listens on all addresses.
 *
 * @param guessedUrl The listen URL with the address of the default route. It is the result if the operator
 *   has given nothing better.
 */
export function announcedUrl(
  guessedUrl: string,
  advertised: AdvertisedUrls,
  interfaces: ReturnType<typeof networkInterfaces>,
): string {
  const clientHosts = externalHosts(advertised.clients);
  if (externalHosts([guessedUrl]).some((host) => clientHosts.includes(host))) return guessedUrl;
  const localAddresses = Object.values(interfaces)
    .flatMap((addresses) => addresses ?? [])
    .map(({ family, address }) => (family === "IPv6" ? `[${address}]` : address));
  // With TLS, clients need a host that the certificate names. Without it, an address also serves those that
  // can't resolve the member's name.
  const peerHosts = guessedUrl.startsWith("tls:") ? externalHosts(advertised.peers) : [];
  const host = clientHosts.find(
    (candidate) => localAddresses.includes(candidate) || peerHosts.includes(candidate),
  );
  return host === undefined ? guessedUrl : guessedUrl.replace(HOST, () => host);
}

function externalHosts(urls: readonly string[]): string[] {
  return urls
    .filter((url) => !url.startsWith("unix"))
    .flatMap((url) => HOST.exec(url)?.[0] ?? [])
    .filter((host) => !LOOPBACK_OR_WILDCARD.test(host));
}
