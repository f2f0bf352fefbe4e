import type { X509Certificate } from "node:crypto";
import {
  getCACertificates,
  type SecureContext,
  type SecureContextOptions,
  type SecureVersion,
  type TLSSocket,
} from "node:tls";
import { backgroundClock, messageOf, setAlignedTimer } from "@quorate/base";
import { parseCertificates } from "./certificate-files";
import { createEtcdSecureContext } from "./secure-context";
import { isChainAcceptedByEtcd, hasUsage, type TlsRole } from "./certificate-chain";
import { hasAllowedName, findRevoked, type AllowedNames } from "./certificate-checks";
import type { CertificatePair } from "./issue-certificate";
import { hasHostNames } from "./peer-address";
import type { Revocations } from "./revocations";
import { readTlsFiles, TlsFileWatch, type TlsFiles, type TlsSecrets } from "./tls-files";

export interface TlsVerifierOptions {
  readonly files: TlsFiles;
  /** An in-memory certificate and key, in place of `files.cert` and `files.key`. */
  readonly pair?: CertificatePair | undefined;
  /** The names that the certificate of the other side may have. Default: any. */
  readonly allowedNames?: AllowedNames | undefined;
  /** Accepts only certificates that are valid for a server, even if the peer connects as a client. */
  readonly admitsOnlyServers?: boolean | undefined;
  readonly minVersion?: SecureVersion | undefined;
  readonly maxVersion?: SecureVersion | undefined;
  /** The cipher suites by OpenSSL's names, separated by colons. Default: Node's choice. */
  readonly ciphers?: string | undefined;
  /** True if only a few short connections are made. The files are then not watched for changes. */
  readonly isShortLived?: boolean | undefined;
}

export interface TlsVerifierDependencies {
  /** Logs reloaded certificates, and why connections are refused or closed. */
  readonly logger?:
    Record<"info" | "warn", (message: string, fields?: Record<string, unknown>) => void> | undefined;
  /**
   * Called when a new CRL revokes a certificate that was accepted earlier. The certificate's connections are
   * closed before the call. The call also happens if the certificate has no open connection.
   */
  readonly revoked?: (() => void) | undefined;
}

export interface RemoteAddress {
  readonly remoteAddress?: string | undefined;
  readonly remotePort?: number | undefined;
}

/** The other side of a connection, after the handshake. */
export interface TlsPeer {
  readonly role: TlsRole;
  /** OpenSSL's error code, if OpenSSL has refused the peer's certificate chain. */
  readonly chainError: string | undefined;
  /** Returns why the certificate is not for the expected server, or `undefined` if it is. */
  readonly findHostMismatch?: (certificate: X509Certificate) => string | undefined;
}

/** The result of verifying a peer: either the reason for refusing it, or its accepted certificate. */
export type TlsVerdict =
  | { readonly reason: string; readonly certificate?: undefined }
  | { readonly reason?: undefined; readonly certificate: X509Certificate };

/**
 * How many accepted certificate chains are remembered, to check them against later CRLs. A cluster's members
 * and applications use fewer chains than this at one time. The oldest chains are forgotten first.
 */
const ACCEPTED_CHAINS_MAX = 4096;
const FILE_POLL_MS = 500;

const UNTRUSTED_CA_MESSAGE = "its certificate is not signed by a trusted CA";
const CHAIN_ERROR_MESSAGES: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: "its certificate or a CA's has expired",
  CERT_NOT_YET_VALID: "its certificate or a CA's is not valid yet",
  CERT_SIGNATURE_FAILURE: UNTRUSTED_CA_MESSAGE,
  DEPTH_ZERO_SELF_SIGNED_CERT: UNTRUSTED_CA_MESSAGE,
  SELF_SIGNED_CERT_IN_CHAIN: UNTRUSTED_CA_MESSAGE,
  UNABLE_TO_GET_ISSUER_CERT: UNTRUSTED_CA_MESSAGE,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: UNTRUSTED_CA_MESSAGE,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: UNTRUSTED_CA_MESSAGE,
};

/** True if OpenSSL's verdict on a chain says that no trusted CA has signed it. */
export function lacksTrustedCa(chainError: string): boolean {
  return CHAIN_ERROR_MESSAGES[chainError] === UNTRUSTED_CA_MESSAGE;
}

/**
 * Holds the certificates of a listener or of outgoing connections, and verifies the peer's certificate.
 * Replaced files take effect within a second, and connections are closed when their certificate is revoked.
 */
export class TlsVerifier {
  /** The TLS files in groups that are reloaded separately: certificate and key, trusted CAs, and CRL. */
  readonly #fileGroups: readonly { readonly files: TlsFiles; readonly watch: TlsFileWatch }[];
  /**
   * The certificate chain that each open connection has presented. Tracked only if a CRL file is configured.
   */
  readonly #openConnections = new Map<TLSSocket, readonly X509Certificate[]>();
  /**
   * The certificate chains that were accepted, by their fingerprints. Tracked only if the callback
   * `dependencies.revoked` is set.
   */
  readonly #acceptedChains = new Map<string, readonly X509Certificate[]>();
  #secrets: TlsSecrets = {};
  #trustedCas: readonly X509Certificate[] = [];
  #context: SecureContext;
  #lastReload = Promise.resolve();
  /** The expired CRL that was last warned about. */
  #reportedExpiredCrl: Revocations | undefined;

  /**
   * @param contextOptions Further options for the TLS context. If `files.trustedCa` is not set, the option
   *   `ca` gives the trusted CAs.
   * @throws {TlsFilesError}
   */
  constructor(
    private readonly options: TlsVerifierOptions,
    private readonly dependencies: TlsVerifierDependencies,
    private readonly contextOptions: SecureContextOptions = {},
  ) {
    // Each group of files is reloaded separately, so that a new CRL applies even while a new key is still
    // missing.
    const fileGroups = groupFiles(options.files);
    this.#fileGroups = fileGroups.map((files) => ({ files, watch: new TlsFileWatch(files) }));
    const secrets = fileGroups
      .map((group) => readTlsFiles(group))
      .reduce((merged, groupSecrets) => ({ ...merged, ...groupSecrets }), {});
    this.#context = this.#applySecrets({ ...secrets, ...options.pair });
    this.#warnIfCrlExpired();
    if (fileGroups.length > 0 && options.isShortLived !== true) TlsVerifier.#pollFiles(new WeakRef(this));
  }

  /** Returns the context for the next handshake. */
  context(): SecureContext {
    return this.#context;
  }

  /**
   * Reloads the files that have changed. Resolves once all files that were replaced before the call are in
   * use.
   */
  checkFiles(): Promise<void> {
    this.#lastReload = this.#lastReload.then(() => this.#reload());
    return this.#lastReload;
  }

  /**
   * Verifies the peer's certificate chain. Call it once per socket, because Node gives the chain only to the
   * first caller.
   */
  verify(socket: TLSSocket, peer: TlsPeer): TlsVerdict {
    const chain: X509Certificate[] = [];
    let certificate = socket.getPeerX509Certificate();
    while (certificate !== undefined) {
      chain.push(certificate);
      certificate = certificate.issuerCertificate;
    }
    const reason = this.#reasonToRefuse(chain, peer);
    if (reason !== undefined) return { reason };
    if (this.options.files.crl !== undefined) {
      this.#openConnections.set(socket, chain);
      socket.once("close", () => this.#openConnections.delete(socket));
      if (this.dependencies.revoked !== undefined) this.#rememberAcceptedChain(chain);
    }
    return { certificate: chain[0]! };
  }

  #reasonToRefuse(chain: readonly X509Certificate[], peer: TlsPeer): string | undefined {
    const { role, chainError, findHostMismatch } = peer;
    const [leaf] = chain;
    if (leaf === undefined) return "it has no certificate";
    if (chainError !== undefined && !isChainAcceptedByEtcd(chain, this.#trustedCas, role)) {
      const text =
        chainError === "INVALID_PURPOSE"
          ? `its certificate is not valid for a ${role}`
          : (CHAIN_ERROR_MESSAGES[chainError] ?? "its certificate is invalid");
      return `${text} (${chainError})`;
    }
    if (this.options.admitsOnlyServers === true && !hasUsage(leaf, "server"))
      return "its certificate is valid only for clients";
    if (this.options.admitsOnlyServers === true && !hasHostNames(leaf))
      return "its certificate names no host";
    if (!hasAllowedName(leaf, this.options.allowedNames ?? {})) return "its certificate has no allowed name";
    return findHostMismatch?.(leaf) ?? this.#findRevocation(chain);
  }

  #findRevocation(chain: readonly X509Certificate[]): string | undefined {
    const { revocations } = this.#secrets;
    const revoked = revocations && findRevoked(chain, this.#trustedCas, revocations);
    if (revoked === undefined) return undefined;
    const subject = revoked === chain[0] ? "its certificate" : "the certificate of its CA";
    return `${subject} is revoked: serial number ${revoked.serialNumber}`;
  }

  #rememberAcceptedChain(chain: readonly X509Certificate[]): void {
    this.#acceptedChains.set(chain.map(({ fingerprint256 }) => fingerprint256).join(), chain);
    if (this.#acceptedChains.size > ACCEPTED_CHAINS_MAX)
      this.#acceptedChains.delete(this.#acceptedChains.keys().next().value!);
  }

  /**
   * Polls the files. The timer holds only a weak reference, so polling ends when the verifier is
   * garbage-collected. Checks never overlap, however long they take.
   */
  static #pollFiles(verifier: WeakRef<TlsVerifier>): void {
    setAlignedTimer(
      backgroundClock,
      FILE_POLL_MS,
      () =>
        void verifier
          .deref()
          ?.checkFiles()
          .then(() => TlsVerifier.#pollFiles(verifier)),
    );
  }

  async #reload(): Promise<void> {
    const { logger } = this.dependencies;
    for (const { files, watch } of this.#fileGroups) {
      try {
        const readNewContent = await watch.readIfChanged();
        if (readNewContent === undefined) continue;
        this.#context = this.#applySecrets({ ...this.#secrets, ...readTlsFiles(files, readNewContent) });
        logger?.info("replaced certificate files are in use");
        this.#closeRevokedConnections();
      } catch (error) {
        const reason = messageOf(error);
        logger?.warn("cannot use replaced certificate files yet: the old ones stay in use", { reason });
      }
    }
    this.#warnIfCrlExpired();
  }

  #applySecrets(secrets: TlsSecrets): SecureContext {
    const { minVersion, maxVersion, ciphers } = this.options;
    const { cert, key, ca = this.contextOptions.ca } = secrets;
    const context = createEtcdSecureContext({
      ...this.contextOptions,
      cert,
      key,
      ca,
      minVersion,
      maxVersion,
      ciphers,
    });
    this.#secrets = secrets;
    this.#trustedCas = secrets.ca === undefined ? [] : parseCertificates(Buffer.from(secrets.ca.join("")));
    return context;
  }

  #closeRevokedConnections(): void {
    for (const [socket, chain] of this.#openConnections) {
      const reason = this.#findRevocation(chain);
      if (reason === undefined) continue;
      this.dependencies.logger?.warn("closed connection", { ...peerLogFields(socket), reason });
      socket.destroy();
    }
    const revokedChains = [...this.#acceptedChains].filter(
      ([, chain]) => this.#findRevocation(chain) !== undefined,
    );
    for (const [fingerprints] of revokedChains) this.#acceptedChains.delete(fingerprints);
    if (revokedChains.length > 0) this.dependencies.revoked?.();
  }

  /**
   * Logs a warning if the CRL has expired. As in etcd, an expired CRL stays in use, whereas OpenSSL would
   * refuse every client.
   */
  #warnIfCrlExpired(): void {
    const { revocations } = this.#secrets;
    if (revocations?.nextUpdate === undefined || revocations === this.#reportedExpiredCrl) return;
    if (revocations.nextUpdate.getTime() > Date.now()) return;
    this.#reportedExpiredCrl = revocations;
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

/**
 * Returns the peer's address as log fields. Call this early, because a closed socket no longer reports its
 * address.
 */
export function peerLogFields({ remoteAddress, remotePort }: RemoteAddress): RemoteAddress {
  return { remoteAddress: unmapIpv4(remoteAddress), remotePort };
}

/**
 * Converts an IPv4-mapped address to plain IPv4. A dual-stack socket puts `::ffff:` before an IPv4 address.
 */
export function unmapIpv4<Address extends string | undefined>(address: Address): Address {
  return address?.replace(/^::ffff:/, "") as Address;
}

function groupFiles({ cert, key, trustedCa, crl, flags }: TlsFiles): TlsFiles[] {
  return [
    ...(cert !== undefined && key !== undefined ? [{ cert, key, flags }] : []),
    ...(trustedCa !== undefined ? [{ trustedCa, flags }] : []),
    ...(crl !== undefined ? [{ crl, flags }] : []),
  ];
}
