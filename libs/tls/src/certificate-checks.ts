import type { X509Certificate } from "node:crypto";
import { isForHost } from "./host-names";
import { parseCertificateFields } from "./certificate-fields";
import type { Revocations } from "./revocations";

/** The names that a client's or member's certificate may have. */
export interface AllowedNames {
  /** The common name must be one of these. */
  readonly commonNames?: readonly string[] | undefined;
  /**
   * The certificate's subjectAltName must contain one of these DNS names or IP addresses. A certificate for
   * `*.example.com` matches `a.example.com`.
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
 * @param presentedChain The certificates that the peer has presented, the leaf first. As in etcd, only their
 *   serial numbers are compared.
 * @param trustedCas The trusted CAs. Intermediate CAs among them are checked too. Otherwise the clients of a
 *   revoked intermediate CA could get in by omitting that CA from their chain.
 */
export function findRevoked(
  presentedChain: readonly X509Certificate[],
  trustedCas: readonly X509Certificate[],
  { serials, serialsByIssuer }: Revocations,
): X509Certificate | undefined {
  // Root CAs are skipped. A root can't be revoked, and many roots have a small serial number that another CA
  // has also used, which would give a false match.
  const isRoot = (certificate: X509Certificate): boolean => certificate.checkIssued(certificate);
  const revoked = presentedChain.find(
    (certificate, index) => serials.has(certificate.serialNumber) && (index === 0 || !isRoot(certificate)),
  );
  if (revoked !== undefined) return revoked;
  // Extends the chain with the trusted intermediates. A loop over a `Set` also visits what is added
  // meanwhile.
  const chain = new Set(presentedChain);
  for (const certificate of chain)
    for (const ca of trustedCas) if (!isRoot(ca) && certificate.checkIssued(ca)) chain.add(ca);
  return trustedCas.find(
    (ca) => chain.has(ca) && serialsByIssuer.get(parseCertificateFields(ca).issuer)?.has(ca.serialNumber),
  );
}

/** Returns the common name. If there are several, Go takes the last one, and so does etcd. */
export function commonNameOf(certificate: X509Certificate): string | undefined {
  const names: unknown = (certificate.toLegacyObject().subject as { readonly CN?: unknown } | undefined)?.CN;
  return Array.isArray(names) ? (names as string[]).at(-1) : (names as string | undefined);
}
