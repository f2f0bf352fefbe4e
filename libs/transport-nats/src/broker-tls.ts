import { X509Certificate } from "node:crypto";
import { setMaxListeners } from "node:events";
import { isIP } from "node:net";
import { resolve } from "node:path";
import { checkServerIdentity, type PeerCertificate, type SecureContext } from "node:tls";
import { startTimer } from "@quorate/base";
import {
  isForServer,
  readCertificates,
  createEtcdSecureContext,
  TlsFilesError,
  type CertificateFiles,
  type Certificates,
} from "@quorate/tls";
import type { TlsOptions } from "nats";
import { BrokerAccessError } from "./errors";
import { parseBrokerError, readBrokerFirstLine, type FirstLineOptions } from "./read-first-line";
import { RotatingSecret } from "./rotating-secret";

/** The TLS settings for connections to the brokers. The files are in PEM format. */
export interface BrokerTlsSettings {
  /** The CA that signed the brokers' certificates. */
  readonly brokerTrustedCaFile?: string | undefined;
  /** This client's certificate, for brokers that require one. */
  readonly brokerCertFile?: string | undefined;
  /** The private key of `brokerCertFile`. */
  readonly brokerKeyFile?: string | undefined;
  /** Requires TLS even if no certificate file is set and no address begins with `tls://`. */
  readonly needsTls?: boolean | undefined;
}

/** The command-line flags that name the TLS files, for error messages. */
const TLS_FLAGS = {
  cert: "--broker-cert-file",
  key: "--broker-key-file",
  trustedCa: "--broker-trusted-ca-file",
};
/**
 * How long to wait for a broker's plaintext INFO. If none arrives, the client tries a TLS handshake, which a
 * broker with `handshake_first` expects before its INFO. The handshake isn't tried earlier, because ordinary
 * brokers log it as an error.
 */
const INFO_WAIT_MS = 200;
/**
 * Replaces `INFO_WAIT_MS` during a reconnect to brokers that have so far sent their INFO before the TLS
 * handshake. This wait is longer, because brokers are busy after a failure, and needless handshakes add to
 * their load.
 */
const RECONNECT_INFO_WAIT_MS = 1000;
/** Matches OpenSSL's error codes for a peer that sends plain text instead of TLS. */
const PLAINTEXT_ERROR_CODE = /^ERR_SSL_(?:WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG)/;
/**
 * Matches the Bun versions before 1.4, whose TLS is unsafe: they trust the system's CAs even if a CA is
 * configured. Some of these versions don't check the host name either.
 */
const UNSAFE_BUN_VERSIONS = /^(?:0|1\.[0-3])\./;

/**
 * The TLS state of one connection to the brokers: its current certificates, and whether the handshake comes
 * before the broker's INFO (`handshake_first`).
 */
export class BrokerTls {
  readonly #clientCertificate: RotatingSecret<Certificates>;
  readonly #trustedCas: RotatingSecret<Certificates>;
  #isHandshakeFirst = false;
  /** The number of handshakes that have followed a plaintext INFO. */
  #handshakesAfterInfoCount = 0;

  private constructor(
    private readonly servers: readonly string[],
    { trustedCa, cert, key }: CertificateFiles,
  ) {
    this.#clientCertificate = createRotatingCertificates({ cert, key });
    this.#trustedCas = createRotatingCertificates({ trustedCa });
  }

  /**
   * @returns `undefined` if nothing asks for TLS.
   * @throws {BrokerAccessError}
   */
  static of(servers: readonly string[], settings: BrokerTlsSettings): BrokerTls | undefined {
    const { brokerTrustedCaFile: ca, brokerCertFile: certFile, brokerKeyFile: keyFile } = settings;
    if ((certFile === undefined) !== (keyFile === undefined))
      throw new BrokerAccessError("Give both --broker-cert-file and --broker-key-file, or neither");
    // A `tls://` address must enable TLS here. The `nats` library ignores the scheme, and would send the
    // password to a broker without TLS.
    const isTlsRequired = settings.needsTls === true || servers.some((url) => url.startsWith("tls://"));
    if (ca === undefined && certFile === undefined && !isTlsRequired) return undefined;
    const { bun = "" } = process.versions;
    if (UNSAFE_BUN_VERSIONS.test(bun))
      throw new BrokerAccessError(
        `Cannot use TLS under Bun ${bun}, which accepts wrong certificates: use Bun 1.4 or newer`,
      );
    const [trustedCa, cert, key] = [ca, certFile, keyFile].map((path) => path && resolve(path));
    try {
      return new BrokerTls(servers, { trustedCa, cert, key });
    } catch (cause) {
      throw cause instanceof TlsFilesError ? new BrokerAccessError(cause.message, { cause }) : cause;
    }
  }

  /**
   * The TLS options for the `nats` library. They are getters, because the library reads them again for each
   * connection attempt.
   */
  get options(): TlsOptions {
    return Object.defineProperties<TlsOptions>(
      {},
      {
        checkServerIdentity: { enumerable: true, value: createServerIdentityCheck(this.servers) },
        secureContext: { enumerable: true, get: () => this.#nextContext() },
        handshakeFirst: { get: () => this.#isHandshakeFirst },
      },
    );
  }

  get isHandshakeFirst(): boolean {
    return this.#isHandshakeFirst;
  }

  /**
   * Describes what is wrong with the certificate files, such as an unreadable file or an expired certificate.
   * `undefined` if this client sees no problem.
   */
  get problem(): string | undefined {
    const { cert } = this.#clientCertificate.newest;
    const expiresAtMs = cert === undefined ? Infinity : Date.parse(new X509Certificate(cert).validTo);
    const expiryMessage =
      expiresAtMs < Date.now()
        ? `the certificate of ${TLS_FLAGS.cert} (tls.certFile) expired at ${new Date(expiresAtMs).toISOString()}`
        : undefined;
    return this.#clientCertificate.problem ?? this.#trustedCas.problem ?? expiryMessage;
  }

  /**
   * A TLS context with this client's certificate but no CA. It serves for test connections, which don't
   * verify the broker's certificate.
   */
  get ownContext(): SecureContext {
    return createEtcdSecureContext(this.#clientCertificate.newest);
  }

  /**
   * Records that the last attempt to connect has succeeded, so the brokers accept the client certificate that
   * it used.
   */
  accept(): void {
    this.#clientCertificate.accept();
  }

  /**
   * Returns the INFO line of a broker with `handshake_first`. The handshake starts after a short delay, so
   * that the caller can abort it if a plaintext INFO arrives on another connection.
   */
  async readInfoAfterHandshake(server: string, timeoutMs: number, signal: AbortSignal): Promise<string> {
    await abortableDelay(INFO_WAIT_MS, signal);
    return readBrokerFirstLine(server, { timeoutMs, signal, secureContext: this.ownContext });
  }

  /**
   * Detects whether the brokers have `handshake_first` (TLS handshake before INFO). Runs in parallel with a
   * connection attempt.
   *
   * If only some brokers have that setting, this client starts with the handshake. A broker without the
   * setting refuses an early handshake at once. In contrast, waiting for an INFO that never comes costs a
   * timeout.
   *
   * @returns True if the running attempt uses the wrong order of handshake and INFO. Later attempts use the
   *   right one. Never rejects.
   */
  async detectHandshakeOrder(timeoutMs: number, signal: AbortSignal, isReconnect: boolean): Promise<boolean> {
    const wasHandshakeFirst = this.#isHandshakeFirst;
    const initialHandshakeCount = this.#handshakesAfterInfoCount;
    try {
      await abortableDelay(isReconnect && !wasHandshakeFirst ? RECONNECT_INFO_WAIT_MS : INFO_WAIT_MS, signal);
      if (this.#handshakesAfterInfoCount > initialHandshakeCount) return false;
      this.#clientCertificate.refresh();
      const options = { timeoutMs, signal, secureContext: this.ownContext };
      setMaxListeners(this.servers.length + 1, signal);
      await Promise.any(this.servers.map((server) => readBrokerFirstLine(server, options)));
      this.#isHandshakeFirst = true;
    } catch (error) {
      const { errors = [] } = error as { readonly errors?: readonly NodeJS.ErrnoException[] };
      const plaintextServers = this.servers.filter((_, index) =>
        PLAINTEXT_ERROR_CODE.test(errors[index]?.code ?? ""),
      );
      if (!signal.aborted) await this.#detectOrderFromFirstLines(plaintextServers, { timeoutMs, signal });
    }
    return this.#isHandshakeFirst !== wasHandshakeFirst;
  }

  /**
   * Decides whether the TLS handshake or the INFO comes first. `servers` are the brokers that answered a
   * handshake in plain text, and the first line of each tells why. An ordinary broker sends an INFO. A broker
   * with `handshake_first` sends an error, because it is at `max_connections`.
   *
   * Without this check, a wrong guess could last forever. The client's own attempt, which waits for an INFO,
   * takes the broker's last free connection. So the broker refuses the test handshake of
   * `detectHandshakeOrder`.
   */
  async #detectOrderFromFirstLines(servers: readonly string[], options: FirstLineOptions): Promise<void> {
    const lines = await Promise.all(
      servers.map((server) => readBrokerFirstLine(server, options).catch(() => "")),
    );
    if (options.signal.aborted) return;
    if (lines.some((line) => line.startsWith("INFO "))) this.#isHandshakeFirst = false;
    else if (lines.some((line) => parseBrokerError(line) !== undefined)) this.#isHandshakeFirst = true;
  }

  /**
   * Returns the TLS context for the next attempt. An earlier certificate of this client may be tried again,
   * but a CA that was removed is never trusted again.
   */
  #nextContext(): SecureContext {
    if (!this.#isHandshakeFirst) this.#handshakesAfterInfoCount += 1;
    this.#trustedCas.refresh();
    return createEtcdSecureContext({ ...this.#clientCertificate.offer(), ...this.#trustedCas.newest });
  }
}

/**
 * Waits for `ms`. Rejects when `signal` is aborted, and then leaves no timer that would keep a short program
 * alive.
 */
function abortableDelay(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((onElapsed, reject) => {
    const timer = startTimer(ms, onElapsed);
    signal.addEventListener("abort", () => {
      timer.cancel();
      reject(new Error("the attempt has ended"));
    });
  });
}

function createRotatingCertificates(files: CertificateFiles): RotatingSecret<Certificates> {
  const read = (): Certificates => readCertificates({ ...files, flags: TLS_FLAGS });
  return new RotatingSecret(read(), read);
}

/**
 * Returns a function that checks a broker's certificate against the broker's address. The `nats` library
 * doesn't pass a broker's IP address to Node, so Node would look for `localhost` in the certificate.
 */
function createServerIdentityCheck(urls: readonly string[]): typeof checkServerIdentity {
  const ipAddresses = urls.map(hostOf).filter((host) => isIP(host) > 0);
  return (host: string, presentedCertificate: PeerCertificate) => {
    const certificate = new X509Certificate(presentedCertificate.raw);
    const hosts = host === "localhost" ? [host, ...ipAddresses] : [host];
    return hosts.some((candidate) => isForServer(certificate, candidate))
      ? undefined
      : checkServerIdentity(host, presentedCertificate);
  };
}

function hostOf(url: string): string {
  return url
    .replace(/^[a-z]+:\/\//, "")
    .replace(/:\d+$/, "")
    .replace(/^\[|\]$/g, "");
}
