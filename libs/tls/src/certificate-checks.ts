import type { X509Certificate } from "node:crypto";
import { isForHost } from "./host-names";
import { fieldsOf } from "./certificate-fields";
import type { Revocations } from "./revocations";

/** The names that a client's or member's certificate may have. */
export interface AllowedNames {
  /** One of them must be the common name. */
  readonly commonNames?: readonly string[] | undefined;
  /** One of them must be a DNS name or IP address in subjectAltName. A certificate for `*.example.com` has `a.example.com`. */
  readonly hostnames?: readonly string[] | undefined;
}

/** Returns whether a certificate has an allowed name, by etcd's rules. Without a list, every name is allowed. */
export function hasAllowedName(
  certificate: X509Certificate,
  { commonNames, hostnames }: AllowedNames,
): boolean {
  if (commonNames !== undefined && !commonNames.includes(commonNameOf(certificate) ?? "")) return false;
  return hostnames === undefined || hostnames.some((host) => isForHost(certificate, host));
}

/**
 * Returns the revoked certificate of a chain, if there is one.
 *
 * @param shown The certificates that the other side has sent, its own first. As in etcd, only their serial numbers are compared.
 * @param trusted An intermediate CA among them counts, too. Otherwise its clients would get in by not sending it.
 */
export function revokedIn(
  shown: readonly X509Certificate[],
  trusted: readonly X509Certificate[],
  { serials, serialsByIssuer }: Revocations,
): X509Certificate | undefined {
  // A root certificate can't be revoked, and many have a small number that another CA has used, too.
  const isRoot = (certificate: X509Certificate): boolean => certificate.checkIssued(certificate);
  const revoked = shown.find((each, at) => serials.has(each.serialNumber) && (at === 0 || !isRoot(each)));
  if (revoked !== undefined) return revoked;
  // A set also visits what is added during the loop.
  const chain = new Set(shown);
  for (const certificate of chain)
    for (const ca of trusted) if (!isRoot(ca) && certificate.checkIssued(ca)) chain.add(ca);
  return trusted.find(
    (ca) => chain.has(ca) && serialsByIssuer.get(fieldsOf(ca).issuer)?.has(ca.serialNumber),
  );
}

/** If there are several, Go takes the last one, and so does etcd. */
export function commonNameOf(certificate: X509Certificate): string | undefined {
  const names: unknown = (certificate.toLegacyObject().subject as { readonly CN?: unknown } | undefined)?.CN;
  return Array.isArray(names) ? (names as string[]).at(-1) : (names as string | undefined);
}
