import { issueCertificate, type CertificatePair } from "./issue-certificate";

export interface SelfSignedRequest {
  /** Names and IP addresses of the server. */
  readonly hosts: readonly string[];
  /** How long the certificate is valid. Default: 1. */
  readonly years?: number;
}

const YEAR_MS = 365 * 24 * 60 * 60 * 1000;

/** Makes a certificate that is valid for servers and clients, as etcd does for `--auto-tls` and `--peer-auto-tls`. */
export function selfSignedCertificate({ hosts, years = 1 }: SelfSignedRequest): CertificatePair {
  return issueCertificate({ hosts, uses: "both", validUntil: Date.now() + years * YEAR_MS });
}
