import type { CertificatePair, CertificateRequest, RevocationRequest } from "./sign-certificate";

export type { CertificatePair, CertificateRequest, RevocationRequest };

/**
 * Generates a key pair and a certificate for it.
 *
 * @param issuer The CA that signs the certificate. If omitted, the certificate is self-signed.
 */
export function issueCertificate(request: CertificateRequest, issuer?: CertificatePair): CertificatePair {
  return loadSigningModule().signCertificate(request, issuer);
}

/** Makes a list of revoked certificates (CRL), in PEM. */
export function issueRevocations(request: RevocationRequest, issuer: CertificatePair): string {
  return loadSigningModule().signRevocations(request, issuer);
}

/** Loads the signing code lazily, because few processes need it, and its X.509 library is slow to load. */
function loadSigningModule(): typeof import("./sign-certificate") {
  // eslint-disable-next-line @typescript-eslint/no-require-imports
  return require("./sign-certificate") as typeof import("./sign-certificate");
}

export interface SelfSignedRequest {
  /** Names and IP addresses of the server. */
  readonly hosts: readonly string[];
  /** How many years the certificate is valid. Default: 1. */
  readonly years?: number;
}

const YEAR_MS = 365 * 24 * 60 * 60 * 1000;

/**
 * Makes a certificate that is valid for servers and clients, as etcd does for `--auto-tls` and
 * `--peer-auto-tls`.
 */
export function selfSignedCertificate({ hosts, years = 1 }: SelfSignedRequest): CertificatePair {
  return issueCertificate({ hosts, uses: "both", validUntil: Date.now() + years * YEAR_MS });
}
