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

const BASIC_CONSTRAINTS = "551d13";
const NAME_CONSTRAINTS = "551d1e";
const POLICY_CONSTRAINTS = "551d24";
/**
 * The OIDs of the extensions that may be critical: key usage, subjectAltName, basic constraints, policies and
 * extended key usage.
 */
const KNOWN_EXTENSIONS = new Set(["551d0f", "551d11", BASIC_CONSTRAINTS, "551d20", "551d25"]);
/**
 * Matches the OIDs of the accepted signature algorithms: RSA and ECDSA with SHA-256, SHA-384 or SHA-512, and
 * Ed25519.
 */
const STRONG_SIGNATURE = /^(?:2a864886f70d01010[bcd]|2a8648ce3d04030[234]|2b6570)$/;
const RSA_BITS_MIN = 1024;
/**
 * The most certificates that a peer may present. No real chain has that many, and the search for a chain is
 * quadratic.
 */
const CHAIN_LENGTH_MAX = 10;

/**
 * Returns whether etcd accepts a certificate that OpenSSL has refused. Go ignores the key usage and the
 * Netscape type of a certificate, knows `anyExtendedKeyUsage`, and tries every CA that has the issuer's name.
 * Chains with constraints on names or policies stay refused.
 *
 * @param presented The certificates that the peer has presented, the leaf first.
 */
export function isChainAcceptedByEtcd(
  presented: readonly X509Certificate[],
  trusted: readonly X509Certificate[],
  role: TlsRole,
): boolean {
  const [leaf, ...intermediates] = presented;
  if (leaf === undefined || presented.length > CHAIN_LENGTH_MAX) return false;
  const isValid = (certificate: X509Certificate): boolean => isValidFor(certificate, role);
  try {
    if (!isValid(leaf)) return false;
    if (trusted.some(({ raw }) => raw.equals(leaf.raw))) return true;
    // The search goes down from the trusted CAs, so no untrusted key is ever used to verify a signature.
    let issuers = trusted
      .filter((ca) => (ca.ca || parseCertificateFields(ca).isVersion1) && isValid(ca))
      .map((ca) => ({ ca, pathLength: pathLengthOf(parseCertificateFields(ca)) }));
    let unverified = intermediates.filter((ca) => ca.ca && isValid(ca));
    while (issuers.length > 0) {
      if (issuers.some(({ ca }) => isSignedBy(leaf, ca))) return true;
      const eligibleIssuers = issuers.filter(({ pathLength }) => pathLength > 0);
      issuers = unverified.flatMap((ca) => {
        const issuer = eligibleIssuers.find((candidate) => isSignedBy(ca, candidate.ca));
        if (issuer === undefined) return [];
        return [
          { ca, pathLength: Math.min(issuer.pathLength - 1, pathLengthOf(parseCertificateFields(ca))) },
        ];
      });
      unverified = unverified.filter((candidate) => !issuers.some(({ ca }) => ca === candidate));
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
 * Whether a certificate's extended key usage allows this role. A certificate that names no usages has all of
 * them.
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
  if (extensions.has(NAME_CONSTRAINTS) || extensions.has(POLICY_CONSTRAINTS)) return false;
  return [...extensions].every(([id, { isCritical }]) => !isCritical || KNOWN_EXTENSIONS.has(id));
}

function isSignedBy(certificate: X509Certificate, ca: X509Certificate): boolean {
  return (
    certificate.checkIssued(ca) &&
    STRONG_SIGNATURE.test(parseCertificateFields(certificate).signatureAlgorithm) &&
    certificate.verify(ca.publicKey)
  );
}

/** Returns the path length constraint: how many CAs may be below this one. */
function pathLengthOf({ extensions }: CertificateFields): number {
  const value = extensions.get(BASIC_CONSTRAINTS)?.value;
  if (value === undefined) return Infinity;
  const constraints = new DerReader(value).enter(DER.sequence);
  if (constraints.nextTag === DER.boolean) constraints.read(DER.boolean);
  return constraints.nextTag === undefined ? Infinity : parseInt(constraints.readHex(DER.integer), 16);
}
