import { writeFileSync } from "node:fs";
import { issueCertificate, type CertificatePair, type CertificateRequest } from "@quorate/tls";

const DAY_MS = 86_400_000;

/**
 * A CA that signs certificates for a test. They are valid for servers and clients, and for a day, unless
 * asked otherwise.
 */
export class TestAuthority {
  readonly pair: CertificatePair;

  /** @param parent Signs this CA, which is then an intermediate one. Default: it is a root. */
  constructor(commonName: string, parent?: TestAuthority) {
    this.pair = issueCertificate(
      { commonName, hosts: [], uses: "authority", validUntil: Date.now() + DAY_MS },
      parent?.pair,
    );
  }

  issue(request: Partial<CertificateRequest> = {}): CertificatePair {
    return issueCertificate(
      { hosts: ["127.0.0.1"], uses: "both", validUntil: Date.now() + DAY_MS, ...request },
      this.pair,
    );
  }
}

/** Replaces the files of a certificate and its key. */
export function writePair(
  paths: { readonly cert: string; readonly key: string },
  pair: CertificatePair,
): void {
  writeFileSync(paths.cert, pair.cert);
  writeFileSync(paths.key, pair.key, { mode: 0o600 });
}
