import { createPrivateKey, X509Certificate } from "node:crypto";
import { existsSync, mkdirSync } from "node:fs";
import { dirname } from "node:path";
import { replaceFile, readSmallFile } from "@quorate/files";
import {
  issueCertificate,
  issueRevocations,
  type CertificatePair,
  type CertificateRequest,
} from "@quorate/tls";
import { CommandError } from "../../terminal/command-error";

const DAY_MS = 86_400_000;
const PEM_CERTIFICATE_PATTERN = /-----BEGIN CERTIFICATE-----[\s\S]+?-----END CERTIFICATE-----\n/g;
/** The file mode of certificates, which everybody may read. */
const WORLD_READABLE = 0o644;

/**
 * A CA in two files, `PATH.crt` and `PATH.key`. During a CA rotation, `PATH.crt` also contains the old CA's
 * certificate, so that both are trusted.
 */
export class CertificateAuthority {
  constructor(
    private readonly path: string,
    private readonly commonName: string,
  ) {}

  get exists(): boolean {
    return existsSync(`${this.path}.key`);
  }

  /** The certificates to trust, in PEM. */
  get trusted(): string {
    return readSmallFile(`${this.path}.crt`).toString();
  }

  /** True during a CA rotation, while the old CA is still trusted. */
  get isRotating(): boolean {
    return this.#certificates().length > 1;
  }

  /**
   * Creates a new CA. If there is one already, this starts a rotation.
   *
   * @throws {CommandError} An earlier rotation isn't finished.
   */
  createOrRotate(validityDays: number): void {
    if (this.exists && this.isRotating)
      throw new CommandError(
        `${this.path}.crt has an old CA already. Finish that change first: quorate certs renew-ca --finish.`,
      );
    const previousCertificates = this.exists ? this.trusted : "";
    mkdirSync(dirname(this.path), { recursive: true, mode: 0o700 });
    const now = new Date();
    const { cert, key } = issueCertificate({
      // Each CA gets a unique name, because clients find the issuer of a certificate by name. With equal
      // names, they could check a signature of the old CA with the key of the new CA.
      commonName: `${this.commonName} ${now.toISOString()}`,
      hosts: [],
      uses: "authority",
      validUntil: now.getTime() + validityDays * DAY_MS,
    });
    // The certificate is written first, so that the key on disk always has a matching certificate, even after
    // a crash.
    replaceFile(`${this.path}.crt`, `${cert}${previousCertificates}`, WORLD_READABLE);
    replaceFile(`${this.path}.key`, key);
  }

  /** Trusts only the new CA from now on. */
  finishRotation(): void {
    replaceFile(`${this.path}.crt`, this.#readCurrentKeyAndCert().cert, WORLD_READABLE);
  }

  /** Returns whether the newest CA has signed this certificate. */
  hasSigned(cert: string): boolean {
    const certificate = new X509Certificate(cert);
    const caCertificate = new X509Certificate(this.#readCurrentKeyAndCert().cert);
    return certificate.checkIssued(caCertificate) && certificate.verify(caCertificate.publicKey);
  }

  issue(request: Omit<CertificateRequest, "validUntil">, validityDays: number): CertificatePair {
    return issueCertificate(
      { ...request, validUntil: Date.now() + validityDays * DAY_MS },
      this.#readCurrentKeyAndCert(),
    );
  }

  /**
   * Returns a certificate revocation list (CRL). The list isn't reissued periodically, so it stays valid
   * until the CA expires.
   */
  revoke(serials: readonly string[]): string {
    const caKeyAndCert = this.#readCurrentKeyAndCert();
    return issueRevocations(
      { serials, nextUpdate: new X509Certificate(caKeyAndCert.cert).validToDate.getTime() },
      caKeyAndCert,
    );
  }

  #certificates(): readonly string[] {
    return this.trusted.match(PEM_CERTIFICATE_PATTERN) ?? [];
  }

  #readCurrentKeyAndCert(): CertificatePair {
    const key = readSmallFile(`${this.path}.key`).toString();
    const cert = this.#certificates().find((pem) =>
      new X509Certificate(pem).checkPrivateKey(createPrivateKey(key)),
    );
    if (cert === undefined)
      throw new CommandError(`${this.path}.key is not the key of a certificate in ${this.path}.crt.`);
    return { cert, key };
  }
}
