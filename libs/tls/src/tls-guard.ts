import type { X509Certificate } from "node:crypto";
import {
  getCACertificates,
  type SecureContext,
  type SecureContextOptions,
  type SecureVersion,
  type TLSSocket,
} from "node:tls";
import { backgroundClock, messageOf, onBeat } from "@quorate/base";
import { certificatesIn } from "./certificate-files";
import { secureContextOf } from "./secure-context";
import { hasPlainChain, hasUsage, type TlsRole } from "./certificate-chain";
import { hasAllowedName, revokedIn, type AllowedNames } from "./certificate-checks";
import type { CertificatePair } from "./issue-certificate";
import { namesHosts } from "./peer-address";
import type { Revocations } from "./revocations";
import { readTlsFiles, TlsFileWatch, type TlsFiles, type TlsSecrets } from "./tls-files";

export interface TlsGuardOptions {
  readonly files: TlsFiles;
  /** A certificate that is in no file, in place of `files.cert` and `files.key`. */
  readonly pair?: CertificatePair | undefined;
  /** The names that the certificate of the other side may have. Default: any. */
  readonly allowedNames?: AllowedNames | undefined;
  /** Refuses a certificate that no server could use, also if the other side connects as a client. */
  readonly admitsOnlyServers?: boolean | undefined;
  readonly minVersion?: SecureVersion | undefined;
  readonly maxVersion?: SecureVersion | undefined;
  /** OpenSSL's names, separated by colons. Default: Node's choice. */
  readonly ciphers?: string | undefined;
  /** True if the guard serves only a few short connections. It then doesn't look for replaced files. */
  readonly isShortLived?: boolean | undefined;
}

export interface TlsGuardDependencies {
  /** Gets what happens to certificates, and why connections are refused or ended. */
  readonly logger?:
    Record<"info" | "warn", (message: string, facts?: Record<string, unknown>) => void> | undefined;
  /** Called when a certificate that was once accepted is revoked, after its connections have ended. It may have none at that time. */
  readonly revoked?: (() => void) | undefined;
}

export interface RemoteAddress {
  readonly remoteAddress?: string | undefined;
  readonly remotePort?: number | undefined;
}

/** The other side of a connection, after the handshake. */
export interface TlsPeer {
  readonly role: TlsRole;
  /** OpenSSL's code, if it has refused the chain. */
  readonly chainError: string | undefined;
  /** Returns why the certificate is not that of the wanted server. */
  readonly wrongHost?: (certificate: X509Certificate) => string | undefined;
}

/** Why the other side is refused, or else its certificate. */
export type TlsVerdict =
  | { readonly reason: string; readonly certificate?: undefined }
  | { readonly reason?: undefined; readonly certificate: X509Certificate };

/** More certificates than members and applications have at a time. Older ones are forgotten. */
const ACCEPTED_MAX = 4096;
const CHECK_MS = 500;

const UNTRUSTED = "its certificate is not signed by a trusted CA";
const CHAIN_ERRORS: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: "its certificate or a CA's has expired",
  CERT_NOT_YET_VALID: "its certificate or a CA's is not valid yet",
  CERT_SIGNATURE_FAILURE: UNTRUSTED,
  DEPTH_ZERO_SELF_SIGNED_CERT: UNTRUSTED,
  SELF_SIGNED_CERT_IN_CHAIN: UNTRUSTED,
  UNABLE_TO_GET_ISSUER_CERT: UNTRUSTED,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: UNTRUSTED,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: UNTRUSTED,
};

/** True if OpenSSL's verdict on a chain says that no trusted CA has signed it. */
export function lacksTrustedCa(chainError: string): boolean {
  return CHAIN_ERRORS[chainError] === UNTRUSTED;
}

/**
 * Keeps the certificates of a listener or of outgoing connections, and judges the other side. Replaced files count within a second, and
 * connections end when their certificate is revoked.
 */
export class TlsGuard {
  readonly #parts: readonly { readonly files: TlsFiles; readonly watch: TlsFileWatch }[];
  /** The certificates that each open connection has shown. Empty without a list of revoked ones. */
  readonly #open = new Map<TLSSocket, readonly X509Certificate[]>();
  /** The chains that were accepted, by their fingerprints. Empty without `dependencies.revoked`. */
  readonly #accepted = new Map<string, readonly X509Certificate[]>();
  #secrets: TlsSecrets = {};
  #trusted: readonly X509Certificate[] = [];
  #context: SecureContext;
  #checked = Promise.resolve();
  /** The list whose age was reported. */
  #reported: Revocations | undefined;

  /**
   * @param more Further options of the context. Without `files.trustedCa`, `ca` has the trusted CAs.
   * @throws {TlsFilesError}
   */
  constructor(
    private readonly options: TlsGuardOptions,
    private readonly dependencies: TlsGuardDependencies,
    private readonly more: SecureContextOptions = {},
  ) {
    // Each part is renewed apart: a new list of revoked certificates counts even if a new key is still missing.
    const parts = partsOf(options.files);
    this.#parts = parts.map((files) => ({ files, watch: new TlsFileWatch(files) }));
    const secrets = parts.map((part) => readTlsFiles(part)).reduce((all, part) => ({ ...all, ...part }), {});
    this.#context = this.#use({ ...secrets, ...options.pair });
    this.#checkAge();
    if (parts.length > 0 && options.isShortLived !== true) TlsGuard.#watch(new WeakRef(this));
  }

  /** Returns the context for the next handshake. */
  context(): SecureContext {
    return this.#context;
  }

  /** Resolves once files that were replaced before the call count. */
  checkFiles(): Promise<void> {
    this.#checked = this.#checked.then(() => this.#reload());
    return this.#checked;
  }

  /** Call it once: Node gives the chain of a socket only to the first caller. */
  judge(socket: TLSSocket, peer: TlsPeer): TlsVerdict {
    const shown: X509Certificate[] = [];
    for (let at = socket.getPeerX509Certificate(); at !== undefined; at = at.issuerCertificate)
      shown.push(at);
    const reason = this.#reasonToRefuse(shown, peer);
    if (reason !== undefined) return { reason };
    if (this.options.files.crl !== undefined) {
      this.#open.set(socket, shown);
      socket.once("close", () => this.#open.delete(socket));
      if (this.dependencies.revoked !== undefined) this.#remember(shown);
    }
    return { certificate: shown[0]! };
  }

  #reasonToRefuse(shown: readonly X509Certificate[], peer: TlsPeer): string | undefined {
    const { role, chainError, wrongHost } = peer;
    const [own] = shown;
    if (own === undefined) return "it has no certificate";
    if (chainError !== undefined && !hasPlainChain(shown, this.#trusted, role)) {
      const text =
        chainError === "INVALID_PURPOSE"
          ? `its certificate is not valid for a ${role}`
          : (CHAIN_ERRORS[chainError] ?? "its certificate is invalid");
      return `${text} (${chainError})`;
    }
    if (this.options.admitsOnlyServers === true && !hasUsage(own, "server"))
      return "its certificate is valid only for clients";
    if (this.options.admitsOnlyServers === true && !namesHosts(own)) return "its certificate names no host";
    if (!hasAllowedName(own, this.options.allowedNames ?? {})) return "its certificate has no allowed name";
    return wrongHost?.(own) ?? this.#revocationOf(shown);
  }

  #revocationOf(shown: readonly X509Certificate[]): string | undefined {
    const { revocations } = this.#secrets;
    const revoked = revocations && revokedIn(shown, this.#trusted, revocations);
    if (revoked === undefined) return undefined;
    const whose = revoked === shown[0] ? "its certificate" : "the certificate of its CA";
    return `${whose} is revoked: serial number ${revoked.serialNumber}`;
  }

  #remember(shown: readonly X509Certificate[]): void {
    this.#accepted.set(shown.map(({ fingerprint256 }) => fingerprint256).join(), shown);
    if (this.#accepted.size > ACCEPTED_MAX) this.#accepted.delete(this.#accepted.keys().next().value!);
  }

  /** The timer doesn't keep the guard, so it ends with the guard's owner. One check follows the other, however long they take. */
  static #watch(guard: WeakRef<TlsGuard>): void {
    onBeat(
      backgroundClock,
      CHECK_MS,
      () =>
        void guard
          .deref()
          ?.checkFiles()
          .then(() => TlsGuard.#watch(guard)),
    );
  }

  async #reload(): Promise<void> {
    const { logger } = this.dependencies;
    for (const { files, watch } of this.#parts) {
      try {
        const read = await watch.changed();
        if (read === undefined) continue;
        this.#context = this.#use({ ...this.#secrets, ...readTlsFiles(files, read) });
        logger?.info("replaced certificate files are in use");
        this.#endRevoked();
      } catch (error) {
        const reason = messageOf(error);
        logger?.warn("cannot use replaced certificate files yet: the old ones stay in use", { reason });
      }
    }
    this.#checkAge();
  }

  #use(secrets: TlsSecrets): SecureContext {
    const { minVersion, maxVersion, ciphers } = this.options;
    const { cert, key, ca = this.more.ca } = secrets;
    const context = secureContextOf({ ...this.more, cert, key, ca, minVersion, maxVersion, ciphers });
    this.#secrets = secrets;
    this.#trusted = secrets.ca === undefined ? [] : certificatesIn(Buffer.from(secrets.ca.join("")));
    return context;
  }

  #endRevoked(): void {
    for (const [socket, shown] of this.#open) {
      const reason = this.#revocationOf(shown);
      if (reason === undefined) continue;
      this.dependencies.logger?.warn("closed connection", { ...addressOf(socket), reason });
      socket.destroy();
    }
    const revoked = [...this.#accepted].filter(([, shown]) => this.#revocationOf(shown) !== undefined);
    for (const [fingerprints] of revoked) this.#accepted.delete(fingerprints);
    if (revoked.length > 0) this.dependencies.revoked?.();
  }

  /** As in etcd, an old list goes on to count. OpenSSL would refuse every client. */
  #checkAge(): void {
    const { revocations } = this.#secrets;
    if (revocations?.nextUpdate === undefined || revocations === this.#reported) return;
    if (revocations.nextUpdate.getTime() > Date.now()) return;
    this.#reported = revocations;
    this.dependencies.logger?.warn(
      "the list of revoked certificates is out of date: certificates revoked since then are accepted",
      { file: this.options.files.crl, nextUpdate: revocations.nextUpdate.toISOString() },
    );
  }
}

/** Returns the CAs that the operating system trusts. */
export function systemAuthorities(): string[] {
  return [...new Set(getCACertificates("system"))];
}

/** Returns the fields of a log line that name the other side. A closed socket has forgotten them. */
export function addressOf({ remoteAddress, remotePort }: RemoteAddress): RemoteAddress {
  return { remoteAddress: withoutMapping(remoteAddress), remotePort };
}

/** A socket that also takes IPv6 puts `::ffff:` before an address of IPv4. */
export function withoutMapping<Address extends string | undefined>(address: Address): Address {
  return address?.replace(/^::ffff:/, "") as Address;
}

function partsOf({ cert, key, trustedCa, crl, flags }: TlsFiles): TlsFiles[] {
  return [
    ...(cert !== undefined && key !== undefined ? [{ cert, key, flags }] : []),
    ...(trustedCa !== undefined ? [{ trustedCa, flags }] : []),
    ...(crl !== undefined ? [{ crl, flags }] : []),
  ];
}
