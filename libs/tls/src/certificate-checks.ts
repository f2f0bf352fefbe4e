import type { X509Certificate } from "node:crypto";
import { isForHost } from "./host-names";
import { parseCertificateFields } from "./certificate-fields";
import type { Revocations } from "./revocations";

/** The names that a client's or member's certificate may have. */
export interface AllowedNames {
  /** The common name must be one of these. */
  readonly commonNames?: readonly string[] | undefined;
  /**
   * One of these must be a DNS name or IP address in subjectAltName. A certificate for `*.example.com`
   * matches `a.example.com`.
   */
  readonly hostnames?: readonly string[] | undefined;
}

/**
 * Returns whether a certificate has an allowed name, by etcd's rules. Without a list, every name is allowed.
 */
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
 * @param presented The certificates that the peer has presented, the leaf first. As in etcd, only their
 *   serial numbers are compared.
 * @param trusted An intermediate CA among them is checked too. Otherwise its clients would get in by not
 *   sending it.
 */
export function findRevoked(
  presented: readonly X509Certificate[],
  trusted: readonly X509Certificate[],
  { serials, serialsByIssuer }: Revocations,
): X509Certificate | undefined {
  // Roots are skipped: they can't be revoked, and many have a small serial number that another CA has used
  // too.
  const isRoot = (certificate: X509Certificate): boolean => certificate.checkIssued(certificate);
  const revoked = presented.find(
    (certificate, index) => serials.has(certificate.serialNumber) && (index === 0 || !isRoot(certificate)),
  );
  if (revoked !== undefined) return revoked;
  // Extends the chain with the trusted intermediates. A loop over a `Set` also visits what is added
  // meanwhile.
  const chain = new Set(presented);
  for (const certificate of chain)
    for (const ca of trusted) if (!isRoot(ca) && certificate.checkIssued(ca)) chain.add(ca);
  return trusted.find(
    (ca) => chain.has(ca) && serialsByIssuer.get(parseCertificateFields(ca).issuer)?.has(ca.serialNumber),
  );
}

/** Returns the common name. If there are several, Go takes the last one, and so does etcd. */
export function commonNameOf(certificate: X509Certificate): string | undefined {
  const names: unknown = (certificate.toLegacyObject().subject as { readonly CN?: unknown } | undefined)?.CN;
  return Array.isArray(names) ? (names as string[]).at(-1) : (names as string | undefined);
}
