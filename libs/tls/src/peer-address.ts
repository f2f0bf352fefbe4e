import type { X509Certificate } from "node:crypto";
import { lookup, lookupService } from "node:dns/promises";
import { isForHost } from "./host-names";

/** The system's resolver, which also reads /etc/hosts. Both functions reject if there is no response. */
export interface NameLookups {
  addressesOf(name: string): Promise<readonly string[]>;
  nameOf(address: string): Promise<string>;
}

const SYSTEM_RESOLVER: NameLookups = {
  addressesOf: async (name) => (await lookup(name, { all: true })).map(({ address }) => address),
  nameOf: async (address) => (await lookupService(address, 0)).hostname,
};

/** Returns whether subjectAltName has a DNS name or an IP address. */
export function hasHostNames({ subjectAltName = "" }: X509Certificate): boolean {
  return /(?:^|, )(?:DNS|IP Address):/.test(subjectAltName);
}

/**
 * Returns whether a peer's certificate is for the address from which it connects, by etcd's rules
 * (`checkCertSAN`). The certificate must have the address, a name that resolves to it, or the name that the
 * address resolves to. One that names no hosts fits every address.
 */
export async function isForAddress(
  certificate: X509Certificate,
  remoteAddress: string,
  lookups: NameLookups = SYSTEM_RESOLVER,
): Promise<boolean> {
  if (!hasHostNames(certificate) || isForHost(certificate, remoteAddress)) return true;
  const address = remoteAddress.replace(/%.*/, "");
  // Node escapes the commas inside a name.
  const names = certificate
    .subjectAltName!.toLowerCase()
    .split(", ")
    .flatMap((entry) => /^dns:(.+)$/.exec(entry)?.[1] ?? []);
  if (names.length === 0) return false;
  const wildcardSuffixes = names.filter((name) => name.startsWith("*.")).map((name) => name.slice(1));
  const resolvesToAddress = async (name: string): Promise<boolean> =>
    (await lookups.addressesOf(name)).includes(address);
  const matchesReverseLookup = async (): Promise<boolean> => {
    const name = (await lookups.nameOf(address)).toLowerCase().replace(/\.$/, "");
    if (names.includes(name) || wildcardSuffixes.some((suffix) => name.endsWith(suffix))) return true;
    // A certificate for pods often leaves out the cluster's domain, which the resolver adds:
    // *.peers.default.svc.
    return await isAnyTrue(wildcardSuffixes.map((suffix) => resolvesToAddress(name.split(".")[0]! + suffix)));
  };
  return await isAnyTrue([
    ...names.filter((name) => !name.startsWith("*.")).map(resolvesToAddress),
    matchesReverseLookup(),
  ]);
}

/**
 * Resolves to true as soon as one lookup does, without waiting for slower ones. A lookup that fails counts as
 * false.
 */
function isAnyTrue(results: readonly Promise<boolean>[]): Promise<boolean> {
  return new Promise((resolve) => {
    const pending = results.map(async (result) => (await result) && resolve(true));
    void Promise.allSettled(pending).then(() => resolve(false));
  });
}
