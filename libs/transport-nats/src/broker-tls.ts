import { X509Certificate } from "node:crypto";
import { setMaxListeners } from "node:events";
import { isIP } from "node:net";
import { resolve } from "node:path";
import { checkServerIdentity, type PeerCertificate, type SecureContext } from "node:tls";
import { startTimer } from "@quorate/base";
import {
  isForServer,
  readCertificates,
  secureContextOf,
  TlsFilesError,
  type CertificateFiles,
  type Certificates,
} from "@quorate/tls";
import type { TlsOptions } from "nats";
import { BrokerAccessError } from "./errors";
import { errorTextOf, readGreeting, type GreetingOptions } from "./read-greeting";
import { Renewable } from "./renewable";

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
/** A broker that hasn't greeted after this time may wait for a TLS handshake. Other brokers log such a handshake as an error. */
const SILENCE_MS = 200;
/** A reconnect to brokers that used to greet waits longer. After a failure they are busy, and further handshakes add to their load. */
const RECONNECT_SILENCE_MS = 1000;
/** What OpenSSL reports if it gets plain text. */
const PLAIN_TEXT = /^ERR_SSL_(?:WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG)/;
/** Before 1.4, Bun trusts the system's CAs in spite of a given one. Some of these versions don't check the host name either. */
const UNSAFE_BUN = /^(?:0|1\.[0-3])\./;

/** The TLS of one connection to the brokers: its current certificates, and whether the handshake comes before the broker's greeting. */
export class BrokerTls {
  readonly #own: Renewable<Certificates>;
  readonly #trusted: Renewable<Certificates>;
  #isHandshakeFirst = false;
  /** Counts the handshakes that followed a plain greeting. */
  #greetings = 0;

  private constructor(
    private readonly servers: readonly string[],
    { trustedCa, cert, key }: CertificateFiles,
  ) {
    this.#own = renewable({ cert, key });
    this.#trusted = renewable({ trustedCa });
  }

  /** @returns `undefined` if nothing asks for TLS. @throws {BrokerAccessError} */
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
    const { cert } = this.#own.newest;
    const expiry = cert === undefined ? Infinity : Date.parse(new X509Certificate(cert).validTo);
    const expired =
      expiry < Date.now()
        ? `the certificate of ${TLS_FLAGS.cert} (tls.certFile) expired at ${new Date(expiry).toISOString()}`
        : undefined;
    return this.#own.problem ?? this.#trusted.problem ?? expired;
  }

  /** This client's certificate, for a handshake that checks nothing. */
  get ownContext(): SecureContext {
    return secureContextOf(this.#own.newest);
  }

  /** Notes that the last attempt has succeeded. */
  accept(): void {
    this.#own.accept();
  }

  /** Returns the greeting of a broker with `handshake_first`. It waits first, so that a plain greeting can abort it. */
  async greetingAfterSilence(server: string, timeoutMs: number, signal: AbortSignal): Promise<string> {
    await silence(SILENCE_MS, signal);
    return readGreeting(server, { timeoutMs, signal, secureContext: this.ownContext });
  }

  /**
   * Finds out whether the brokers have `handshake_first`, beside an attempt to connect. If only some have, the handshake comes first:
   * the others refuse that at once, while the opposite mistake takes a timeout.
   *
   * @returns True if the attempt has the wrong order, and later ones will have the other. Never rejects.
   */
  async findOrder(timeoutMs: number, signal: AbortSignal, isReconnect: boolean): Promise<boolean> {
    const before = this.#isHandshakeFirst;
    const greetings = this.#greetings;
    try {
      await silence(isReconnect && !before ? RECONNECT_SILENCE_MS : SILENCE_MS, signal);
      if (this.#greetings > greetings) return false;
      this.#own.refresh();
      const options = { timeoutMs, signal, secureContext: this.ownContext };
      setMaxListeners(this.servers.length + 1, signal);
      await Promise.any(this.servers.map((server) => readGreeting(server, options)));
      this.#isHandshakeFirst = true;
    } catch (error) {
      const { errors = [] } = error as { readonly errors?: readonly NodeJS.ErrnoException[] };
      const plain = this.servers.filter((_, at) => PLAIN_TEXT.test(errors[at]?.code ?? ""));
      if (!signal.aborted) await this.#followFirstLines(plain, { timeoutMs, signal });
    }
    return this.#isHandshakeFirst !== before;
  }

  /**
   * Sets the order by the first line of brokers that have answered a handshake in plain text. An ordinary broker sends an INFO. A broker with
   * `handshake_first` sends an error if it is at `max_connections`.
   *
   * A wrong order could last for ever: an attempt that waits for an INFO takes the last free connection, so the broker refuses `findOrder`.
   */
  async #followFirstLines(servers: readonly string[], options: GreetingOptions): Promise<void> {
    const lines = await Promise.all(servers.map((server) => readGreeting(server, options).catch(() => "")));
    if (options.signal.aborted) return;
    if (lines.some((line) => line.startsWith("INFO "))) this.#isHandshakeFirst = false;
    else if (lines.some((line) => errorTextOf(line) !== undefined)) this.#isHandshakeFirst = true;
  }

  /** An earlier certificate of this client may be tried again, but a CA that was removed is never trusted again. */
  #nextContext(): SecureContext {
    if (!this.#isHandshakeFirst) this.#greetings += 1;
    this.#trusted.refresh();
    return secureContextOf({ ...this.#own.offer(), ...this.#trusted.newest });
  }
}

/** Rejects when `signal` is aborted, and then leaves no timer that would keep a short program alive. */
function silence(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((passed, reject) => {
    const timer = startTimer(ms, passed);
    signal.addEventListener("abort", () => {
      timer.cancel();
      reject(new Error("the attempt has ended"));
    });
  });
}

function renewable(files: CertificateFiles): Renewable<Certificates> {
  const read = (): Certificates => readCertificates({ ...files, flags: TLS_FLAGS });
  return new Renewable(read(), read);
}

/** The library doesn't tell Node the IP address of a broker, so Node would look for `localhost` in its certificate. */
function identityCheck(urls: readonly string[]): typeof checkServerIdentity {
  const addresses = urls.map(hostOf).filter((host) => isIP(host) > 0);
  return (host: string, shown: PeerCertificate) => {
    const certificate = new X509Certificate(shown.raw);
    const hosts = host === "localhost" ? [host, ...addresses] : [host];
    return hosts.some((each) => isForServer(certificate, each))
      ? undefined
      : checkServerIdentity(host, shown);
  };
}

function hostOf(url: string): string {
  return url
    .replace(/^[a-z]+:\/\//, "")
    .replace(/:\d+$/, "")
    .replace(/^\[|\]$/g, "");
}
