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
 * Returns whether a peer's certificate is valid for the address from which the peer connects, by etcd's rules
 * (`checkCertSAN`). The certificate must contain the address, a name that resolves to the address, or the
 * name from the address's reverse lookup. A certificate that names no hosts is valid for every address.
 */
export async function isForAddress(
  certificate: X509Certificate,
  remoteAddress: string,
  lookups: NameLookups = SYSTEM_RESOLVER,
): Promise<boolean> {
  if (!hasHostNames(certificate) || isForHost(certificate, remoteAddress)) return true;
  const address = remoteAddress.replace(/%.*/, "");
  // Splitting at commas is safe, because Node escapes any comma inside a name.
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
    // A certificate for Kubernetes pods often omits the cluster's domain, as in `*.peers.default.svc`, while
    // a reverse lookup includes the domain. So the pod's name is also resolved under each wildcard suffix.
    return await isAnyTrue(wildcardSuffixes.map((suffix) => resolvesToAddress(name.split(".")[0]! + suffix)));
  };
  return await isAnyTrue([
    ...names.filter((name) => !name.startsWith("*.")).map(resolvesToAddress),
    matchesReverseLookup(),
  ]);
}

/**
 * Resolves to true as soon as any of the promises resolves to true, without waiting for the others. A
 * rejected promise counts as false.
 */
function isAnyTrue(results: readonly Promise<boolean>[]): Promise<boolean> {
  return new Promise((resolve) => {
    const pending = results.map(async (result) => (await result) && resolve(true));
    void Promise.allSettled(pending).then(() => resolve(false));
  });
}
