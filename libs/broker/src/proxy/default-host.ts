import { readFileSync } from "node:fs";
import { networkInterfaces } from "node:os";

const ALL_ADDRESSES = /^((?:https?|tls|nats):\/\/)(?:0\.0\.0\.0|\[::\])(?=:)/;

/**
 * Returns the URLs with this machine's address in place of "all addresses" (`0.0.0.0`), which others can't
 * connect to. The same URLs if the machine has no address on a network.
 */
export function reachableUrls(urls: readonly string[]): readonly string[] {
  if (!urls.some((url) => ALL_ADDRESSES.test(url))) return urls;
  const host = defaultHost(networkInterfaces(), readRouteTable());
  return host === undefined ? urls : urls.map((url) => url.replace(ALL_ADDRESSES, `$1${host}`));
}

/**
 * True if other machines can reach the listen URL at several addresses, so that no single one serves all
 * clients.
 */
export function hasSeveralAddresses(url: string): boolean {
  if (!ALL_ADDRESSES.test(url)) return false;
  const addresses = Object.values(networkInterfaces()).flatMap(
    (interfaceAddresses) => interfaceAddresses ?? [],
  );
  return addresses.filter(({ internal, scopeid = 0 }) => !internal && scopeid === 0).length > 1;
}

/**
 * Returns the IPv4 address of the interface with the default route, as etcd does, or else the first one on a
 * network. A machine without any gets an IPv6 address, in brackets.
 *
 * @param table Content of `/proc/net/route`.
 */
export function defaultHost(
  interfaces: ReturnType<typeof networkInterfaces>,
  table: string,
): string | undefined {
  const [, preferred = ""] = /^(\S+)\t0{8}\t/m.exec(table) ?? [];
  const all = [interfaces[preferred] ?? [], ...Object.values(interfaces)].flatMap(
    (addresses) => addresses ?? [],
  );
  const external = all.filter(({ internal }) => !internal);
  // A link-local address is of no use without the name of the caller's interface.
  const ipv6 = external.find(({ family, scopeid }) => family === "IPv6" && scopeid === 0);
  return external.find(({ family }) => family === "IPv4")?.address ?? (ipv6 && `[${ipv6.address}]`);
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
