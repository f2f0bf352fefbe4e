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

/** Files in PEM format. */
export interface BrokerTlsSettings {
  /** The CA that signed the brokers' certificates. */
  readonly brokerTrustedCaFile?: string | undefined;
  /** This client's certificate, for brokers that require one. */
  readonly brokerCertFile?: string | undefined;
  readonly brokerKeyFile?: string | undefined;
  /** Demands TLS also if no file and no address does. */
  readonly needsTls?: boolean | undefined;
}

const TLS_FLAGS = {
  cert: "--broker-cert-file",
  key: "--broker-key-file",
  trustedCa: "--broker-trusted-ca-file",
};
/**
 * A broker that hasn't sent its INFO after this time may be waiting for a TLS handshake. The handshake isn't
 * tried earlier, because other brokers log it as an error.
 */
const INFO_WAIT_MS = 200;
/**
 * The longer wait of a reconnect to brokers that used to send their INFO first. After a failure they are
 * busy, and further handshakes add to their load.
 */
const RECONNECT_INFO_WAIT_MS = 1000;
/** What OpenSSL reports if it gets plain text. */
const PLAIN_TEXT = /^ERR_SSL_(?:WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG)/;
/**
 * Before 1.4, Bun trusts the system's CAs in spite of a given one. Some of these versions don't check the
 * host name either.
 */
const UNSAFE_BUN = /^(?:0|1\.[0-3])\./;

/**
 * The TLS state of one connection to the brokers: its current certificates, and whether the handshake comes
 * before the broker's INFO (`handshake_first`).
 */
export class BrokerTls {
  readonly #clientCertificate: RotatingSecret<Certificates>;
  readonly #trustedCas: RotatingSecret<Certificates>;
  #isHandshakeFirst = false;
  /** The number of handshakes that have followed a plaintext INFO. */
  #plainInfoCount = 0;

  private constructor(
    private readonly servers: readonly string[],
    { trustedCa, cert, key }: CertificateFiles,
  ) {
    this.#clientCertificate = renewable({ cert, key });
    this.#trustedCas = renewable({ trustedCa });
  }

  /**
   * @returns `undefined` if nothing asks for TLS.
   * @throws {BrokerAccessError}
   */
  static of(servers: readonly string[], settings: BrokerTlsSettings): BrokerTls | undefined {
    const { brokerTrustedCaFile: ca, brokerCertFile: certFile, brokerKeyFile: keyFile } = settings;
    if ((certFile === undefined) !== (keyFile === undefined))
      throw new BrokerAccessError("Give both --broker-cert-file and --broker-key-file, or neither");
    // The library ignores the scheme, and would send the password to a broker without TLS.
    const isDemanded = settings.needsTls === true || servers.some((url) => url.startsWith("tls://"));
    if (ca === undefined && certFile === undefined && !isDemanded) return undefined;
    const { bun = "" } = process.versions;
    if (UNSAFE_BUN.test(bun))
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

  /** The options for the library, which reads them again for each attempt to connect. */
  get options(): TlsOptions {
    return Object.defineProperties<TlsOptions>(
      {},
      {
        checkServerIdentity: { enumerable: true, value: identityCheck(this.servers) },
        secureContext: { enumerable: true, get: () => this.#nextContext() },
        handshakeFirst: { get: () => this.#isHandshakeFirst },
      },
    );
  }

  get isHandshakeFirst(): boolean {
    return this.#isHandshakeFirst;
  }

  /** What is wrong with the files, as far as this side can tell. */
  get problem(): string | undefined {
    const { cert } = this.#clientCertificate.newest;
    const expiry = cert === undefined ? Infinity : Date.parse(new X509Certificate(cert).validTo);
    const expired =
      expiry < Date.now()
        ? `the certificate of ${TLS_FLAGS.cert} (tls.certFile) expired at ${new Date(expiry).toISOString()}`
        : undefined;
    return this.#clientCertificate.problem ?? this.#trustedCas.problem ?? expired;
  }

  /** This client's certificate, for a handshake that checks nothing. */
  get ownContext(): SecureContext {
    return createEtcdSecureContext(this.#clientCertificate.newest);
  }

  /** Records that the last attempt to connect has succeeded. */
  accept(): void {
    this.#clientCertificate.accept();
  }

  /**
   * Returns the INFO line of a broker with `handshake_first`. It waits before the handshake, so that a
   * plaintext INFO on another connection can abort it.
   */
  async readInfoAfterHandshake(server: string, timeoutMs: number, signal: AbortSignal): Promise<string> {
    await abortableDelay(INFO_WAIT_MS, signal);
    return readBrokerFirstLine(server, { timeoutMs, signal, secureContext: this.ownContext });
  }

  /**
   * Detects whether the brokers have `handshake_first`, in parallel with an attempt to connect. If only some
   * have it, the handshake comes first: the others refuse that at once, while the opposite mistake takes a
   * timeout.
   *
   * @returns True if the running attempt uses the wrong order of handshake and INFO. Later attempts use the
   *   right one. Never rejects.
   */
  async detectHandshakeOrder(timeoutMs: number, signal: AbortSignal, isReconnect: boolean): Promise<boolean> {
    const wasHandshakeFirst = this.#isHandshakeFirst;
    const plainInfoCount = this.#plainInfoCount;
    try {
      await abortableDelay(isReconnect && !wasHandshakeFirst ? RECONNECT_INFO_WAIT_MS : INFO_WAIT_MS, signal);
      if (this.#plainInfoCount > plainInfoCount) return false;
      this.#clientCertificate.refresh();
      const options = { timeoutMs, signal, secureContext: this.ownContext };
      setMaxListeners(this.servers.length + 1, signal);
      await Promise.any(this.servers.map((server) => readBrokerFirstLine(server, options)));
      this.#isHandshakeFirst = true;
    } catch (error) {
      const { errors = [] } = error as { readonly errors?: readonly NodeJS.ErrnoException[] };
      const plaintextServers = this.servers.filter((_, index) => PLAIN_TEXT.test(errors[index]?.code ?? ""));
      if (!signal.aborted) await this.#detectOrderFromFirstLines(plaintextServers, { timeoutMs, signal });
    }
    return this.#isHandshakeFirst !== wasHandshakeFirst;
  }

  /**
   * Sets the order by the first line of brokers that have answered a handshake in plain text. An ordinary
   * broker sends an INFO. A broker with `handshake_first` sends an error if it is at `max_connections`.
   *
   * A wrong order could last for ever: an attempt that waits for an INFO takes the last free connection, so
   * the broker refuses the connection of `detectHandshakeOrder`.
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
    if (!this.#isHandshakeFirst) this.#plainInfoCount += 1;
    this.#trustedCas.refresh();
    return createEtcdSecureContext({ ...this.#clientCertificate.offer(), ...this.#trustedCas.newest });
  }
}

/**
 * Waits for `ms`. Rejects when `signal` is aborted, and then leaves no timer that would keep a short program
 * alive.
 */
function abortableDelay(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((elapsed, reject) => {
    const timer = startTimer(ms, elapsed);
    signal.addEventListener("abort", () => {
      timer.cancel();
      reject(new Error("the attempt has ended"));
    });
  });
}

function renewable(files: CertificateFiles): RotatingSecret<Certificates> {
  const read = (): Certificates => readCertificates({ ...files, flags: TLS_FLAGS });
  return new RotatingSecret(read(), read);
}

/**
 * Returns the check of a broker's certificate against its address. The `nats` library doesn't pass a broker's
 * IP address to Node, so Node would look for `localhost` in the certificate.
 */
function identityCheck(urls: readonly string[]): typeof checkServerIdentity {
  const addresses = urls.map(hostOf).filter((host) => isIP(host) > 0);
  return (host: string, presented: PeerCertificate) => {
    const certificate = new X509Certificate(presented.raw);
    const hosts = host === "localhost" ? [host, ...addresses] : [host];
    return hosts.some((candidate) => isForServer(certificate, candidate))
      ? undefined
      : checkServerIdentity(host, presented);
  };
}

function hostOf(url: string): string {
  return url
    .replace(/^[a-z]+:\/\//, "")
    .replace(/:\d+$/, "")
    .replace(/^\[|\]$/g, "");
}
