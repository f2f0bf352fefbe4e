import type { X509Certificate } from "node:crypto";
import { parseCertificateFields, type CertificateFields } from "./certificate-fields";
import { DER, DerError, DerReader } from "./der-reader";

/** The role of a certificate's owner in a connection. */
export type TlsRole = "client" | "server";

const EXTENDED_KEY_USAGES = {
  server: "1.3.6.1.5.5.7.3.1",
  client: "1.3.6.1.5.5.7.3.2",
  any: "2.5.29.37.0",
} as const;

const BASIC_CONSTRAINTS_OID = "551d13";
const NAME_CONSTRAINTS_OID = "551d1e";
const POLICY_CONSTRAINTS_OID = "551d24";
/**
 * The OIDs of the extensions that may be critical: key usage, subjectAltName, basic constraints, policies and
 * extended key usage.
 */
const ALLOWED_CRITICAL_EXTENSION_OIDS = new Set([
  "551d0f",
  "551d11",
  BASIC_CONSTRAINTS_OID,
  "551d20",
  "551d25",
]);
/**
 * Matches the OIDs of the accepted signature algorithms: RSA and ECDSA with SHA-256, SHA-384 or SHA-512, and
 * Ed25519.
 */
const STRONG_SIGNATURE_OIDS = /^(?:2a864886f70d01010[bcd]|2a8648ce3d04030[234]|2b6570)$/;
const RSA_BITS_MIN = 1024;
/**
 * The maximum number of certificates that a peer may present. No real chain is that long, and the search for
 * a valid chain takes quadratic time.
 */
const CHAIN_LENGTH_MAX = 10;

/**
 * Returns whether etcd would accept a certificate chain that OpenSSL has refused. Go's TLS library, which
 * etcd uses, is more lenient: it ignores a certificate's key usage and Netscape type, supports
 * `anyExtendedKeyUsage`, and tries every CA that has the issuer's name. Chains with name constraints or
 * policy constraints are still refused.
 *
 * @param presentedChain The certificates that the peer has presented, the leaf first.
 */
export function isChainAcceptedByEtcd(
  presentedChain: readonly X509Certificate[],
  trustedCas: readonly X509Certificate[],
  role: TlsRole,
): boolean {
  const [leaf, ...intermediates] = presentedChain;
  if (leaf === undefined || presentedChain.length > CHAIN_LENGTH_MAX) return false;
  const isValid = (certificate: X509Certificate): boolean => isValidFor(certificate, role);
  try {
    if (!isValid(leaf)) return false;
    if (trustedCas.some(({ raw }) => raw.equals(leaf.raw))) return true;
    // The search goes down from the trusted CAs, so no untrusted key is ever used to verify a signature.
    let issuers = trustedCas
      .filter((ca) => (ca.ca || parseCertificateFields(ca).isVersion1) && isValid(ca))
      .map((ca) => ({ ca, pathLength: pathLengthOf(parseCertificateFields(ca)) }));
    let unverifiedIntermediates = intermediates.filter((ca) => ca.ca && isValid(ca));
    while (issuers.length > 0) {
      if (issuers.some(({ ca }) => isSignedBy(leaf, ca))) return true;
      const eligibleIssuers = issuers.filter(({ pathLength }) => pathLength > 0);
      issuers = unverifiedIntermediates.flatMap((ca) => {
        const issuer = eligibleIssuers.find((candidate) => isSignedBy(ca, candidate.ca));
        if (issuer === undefined) return [];
        return [
          { ca, pathLength: Math.min(issuer.pathLength - 1, pathLengthOf(parseCertificateFields(ca))) },
        ];
      });
      unverifiedIntermediates = unverifiedIntermediates.filter(
        (candidate) => !issuers.some(({ ca }) => ca === candidate),
      );
    }
    return false;
  } catch (error) {
    // OpenSSL throws for a key that it can't read. Such a chain is refused too.
    if (error instanceof DerError || String((error as NodeJS.ErrnoException).code).startsWith("ERR_OSSL"))
      return false;
    throw error;
  }
}

/**
 * Whether a certificate's extended key usage allows this role. A certificate without that extension allows
 * every role.
 */
export function hasUsage(certificate: X509Certificate, role: TlsRole): boolean {
  // Node's `keyUsage` is the extended key usage.
  const usages = certificate.keyUsage as readonly string[] | undefined;
  return (
    usages === undefined ||
    usages.includes(EXTENDED_KEY_USAGES[role]) ||
    usages.includes(EXTENDED_KEY_USAGES.any)
  );
}

function isValidFor(certificate: X509Certificate, role: TlsRole): boolean {
  const now = Date.now();
  if (!(Date.parse(certificate.validFrom) <= now && now <= Date.parse(certificate.validTo))) return false;
  if (!hasUsage(certificate, role)) return false;
  if ((certificate.publicKey.asymmetricKeyDetails?.modulusLength ?? Infinity) < RSA_BITS_MIN) return false;
  const { extensions } = parseCertificateFields(certificate);
  if (extensions.has(NAME_CONSTRAINTS_OID) || extensions.has(POLICY_CONSTRAINTS_OID)) return false;
  return [...extensions].every(
    ([id, { isCritical }]) => !isCritical || ALLOWED_CRITICAL_EXTENSION_OIDS.has(id),
  );
}

function isSignedBy(certificate: X509Certificate, ca: X509Certificate): boolean {
  return (
    certificate.checkIssued(ca) &&
    STRONG_SIGNATURE_OIDS.test(parseCertificateFields(certificate).signatureAlgorithm) &&
    certificate.verify(ca.publicKey)
  );
}

/** Returns a CA certificate's path length constraint: how many intermediate CAs may follow it in a chain. */
function pathLengthOf({ extensions }: CertificateFields): number {
  const value = extensions.get(BASIC_CONSTRAINTS_OID)?.value;
  if (value === undefined) return Infinity;
  const constraints = new DerReader(value).enter(DER.sequence);
  if (constraints.nextTag === DER.boolean) constraints.read(DER.boolean);
  return constraints.nextTag === undefined ? Infinity : parseInt(constraints.readHex(DER.integer), 16);
}
