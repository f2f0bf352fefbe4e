// A member that listens for applications on all addresses (0.0.0.0) must advertise one address, to which NATS
// clients can fail over. The address of the default route is a poor guess: in a cloud it is often the public
// address, which is firewalled and not in any certificate. So the host of the member's advertised client URL
// is preferred. But a client URL may also name a load balancer or a forwarded port, which doesn't lead to the
// NATS port. So that host is used only if it is known to be this machine.
import type { networkInterfaces } from "node:os";

/** The URLs that a member advertises for etcd's API and to other members. */
export interface AdvertisedUrls {
  readonly clients: readonly string[];
  readonly peers: readonly string[];
}

/**
 * Matches the host of a URL, with the brackets of an IPv6 address. An address with an IPv6 zone doesn't
 * match.
 */
const URL_HOST_PATTERN = /(?<=:\/\/)(?:\[[0-9a-f:]+\]|[^/:[]+)(?=:\d)/i;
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
  // With TLS, clients need a host that the certificate names, so a host name from the peer URLs is acceptable
  // too. Without TLS an IP address is better, because it also works for clients that can't resolve the
  // member's name.
  const peerHosts = guessedUrl.startsWith("tls:") ? externalHosts(advertised.peers) : [];
  const host = clientHosts.find(
    (candidate) => localAddresses.includes(candidate) || peerHosts.includes(candidate),
  );
  return host === undefined ? guessedUrl : guessedUrl.replace(URL_HOST_PATTERN, () => host);
}

function externalHosts(urls: readonly string[]): string[] {
  return urls
    .filter((url) => !url.startsWith("unix"))
    .flatMap((url) => URL_HOST_PATTERN.exec(url)?.[0] ?? [])
    .filter((host) => !LOOPBACK_OR_WILDCARD.test(host));
}
