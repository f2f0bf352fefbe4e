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
const PEM = /-----BEGIN CERTIFICATE-----[\s\S]+?-----END CERTIFICATE-----\n/g;
/** Everybody may read certificates. */
const PUBLIC = 0o644;

/**
 * A CA in two files, `PATH.crt` and `PATH.key`. While it is being replaced, the certificate of the old one follows in `PATH.crt`, so
 * that both are trusted.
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

  /** Whether an old CA is still trusted. */
  get isChanging(): boolean {
    return this.#all().length > 1;
  }

  /** @throws {CommandError} An earlier change of the CA isn't finished. */
  begin(days: number): void {
    if (this.exists && this.isChanging)
      throw new CommandError(
        `${this.path}.crt has an old CA already. Finish that change first: quorate certs renew-ca --finish.`,
      );
    const old = this.exists ? this.trusted : "";
    mkdirSync(dirname(this.path), { recursive: true, mode: 0o700 });
    const now = new Date();
    const { cert, key } = issueCertificate({
      // Each CA has a name of its own. Otherwise clients would look for the signature of one CA with the key of another.
      commonName: `${this.commonName} ${now.toISOString()}`,
      hosts: [],
      uses: "authority",
      validUntil: now.getTime() + days * DAY_MS,
    });
    // In this order, the key always has its certificate.
    replaceFile(`${this.path}.crt`, `${cert}${old}`, PUBLIC);
    replaceFile(`${this.path}.key`, key);
  }

  /** Trusts only the new CA from now on. */
  finish(): void {
    replaceFile(`${this.path}.crt`, this.#pair().cert, PUBLIC);
  }

  /** Returns whether the newest CA has signed this certificate. */
  hasSigned(cert: string): boolean {
    const certificate = new X509Certificate(cert);
    const own = new X509Certificate(this.#pair().cert);
    return certificate.checkIssued(own) && certificate.verify(own.publicKey);
  }

  issue(request: Omit<CertificateRequest, "validUntil">, days: number): CertificatePair {
    return issueCertificate({ ...request, validUntil: Date.now() + days * DAY_MS }, this.#pair());
  }

  /** Makes a list of revoked certificates. It has no successor in time, so it is valid as long as the CA. */
  revoke(serials: readonly string[]): string {
    const pair = this.#pair();
    return issueRevocations(
      { serials, nextUpdate: new X509Certificate(pair.cert).validToDate.getTime() },
      pair,
    );
  }

  #all(): readonly string[] {
    return this.trusted.match(PEM) ?? [];
  }

  #pair(): CertificatePair {
    const key = readSmallFile(`${this.path}.key`).toString();
    const cert = this.#all().find((each) => new X509Certificate(each).checkPrivateKey(createPrivateKey(key)));
    if (cert === undefined)
      throw new CommandError(`${this.path}.key is not the key of a certificate in ${this.path}.crt.`);
    return { cert, key };
  }
}
