import { readFileSync } from "node:fs";
import { networkInterfaces } from "node:os";

const WILDCARD_HOST_PATTERN = /^((?:https?|tls|nats):\/\/)(?:0\.0\.0\.0|\[::\])(?=:)/;

/**
 * Replaces the wildcard host (`0.0.0.0` or `[::]`) in URLs with this machine's address, so that other
 * machines can connect. The URLs are returned unchanged if the machine has no network address.
 */
export function reachableUrls(urls: readonly string[]): readonly string[] {
  if (!urls.some((url) => WILDCARD_HOST_PATTERN.test(url))) return urls;
  const host = defaultHost(networkInterfaces(), readRouteTable());
  return host === undefined ? urls : urls.map((url) => url.replace(WILDCARD_HOST_PATTERN, `$1${host}`));
}

/**
 * True if the listen URL has a wildcard host and the machine has several network addresses. No single address
 * may then be reachable for all clients.
 */
export function hasSeveralAddresses(url: string): boolean {
  if (!WILDCARD_HOST_PATTERN.test(url)) return false;
  const addresses = Object.values(networkInterfaces()).flatMap(
    (interfaceAddresses) => interfaceAddresses ?? [],
  );
  return addresses.filter(({ internal, scopeid = 0 }) => !internal && scopeid === 0).length > 1;
}

/**
 * Returns the IPv4 address of the interface with the default route, as etcd does, or else the first external
 * IPv4 address. On a machine without one, returns an IPv6 address in brackets.
 *
 * @param routeTable The content of `/proc/net/route`.
 */
export function defaultHost(
  interfaces: ReturnType<typeof networkInterfaces>,
  routeTable: string,
): string | undefined {
  const [, defaultRouteInterface = ""] = /^(\S+)\t0{8}\t/m.exec(routeTable) ?? [];
  const allAddresses = [interfaces[defaultRouteInterface] ?? [], ...Object.values(interfaces)].flatMap(
    (addresses) => addresses ?? [],
  );
  const externalAddresses = allAddresses.filter(({ internal }) => !internal);
  // Link-local addresses are skipped, because a client could use them only with the name of its own
  // interface.
  const ipv6 = externalAddresses.find(({ family, scopeid }) => family === "IPv6" && scopeid === 0);
  return externalAddresses.find(({ family }) => family === "IPv4")?.address ?? (ipv6 && `[${ipv6.address}]`);
}

/** Returns the kernel's routing table. Only Linux has this file, so it is empty elsewhere. */
function readRouteTable(): string {
  try {
    // eslint-disable-next-line quorate/no-blocking-calls -- runs only at the start, or in a command
    return readFileSync("/proc/net/route", "utf8");
  } catch {
    return "";
  }
}
