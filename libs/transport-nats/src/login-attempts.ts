import type { Clock } from "@quorate/base";
import {
  DebugEvents,
  ErrorCode,
  Events,
  type Authenticator,
  type ConnectionOptions,
  type Status,
} from "nats";
import {
  CHOOSES_BROKER,
  connectionOptions,
  connectTimeoutMsOf,
  reconnectWaitMsOf,
  type NatsTransportOptions,
} from "./options";

/**
 * Up to this many refused logins cause neither a backoff nor a warning. A broker refuses all logins while it
 * reloads, and during a rotation both the old and the new secret may be tried.
 */
const TOLERATED_REFUSALS = 3;
/**
 * The minimum delay between login attempts once `TOLERATED_REFUSALS` is exceeded, because the broker logs
 * each refusal.
 */
const RETRY_AFTER_REFUSAL_MS = 500;
/**
 * The minimum interval between rechecks. A recheck reads the credential files again, or probes whether the
 * brokers expect the TLS handshake first. This interval doesn't limit the login attempts themselves.
 */
const RECHECK_INTERVAL_MS = 1000;

/**
 * Tracks the login attempts of one connection. It records which credentials have worked, and reports to the
 * connection's owner why logins fail.
 */
export class LoginAttempts {
  /** Called during each login, once the credentials are chosen and before the library resubscribes. */
  onAttempt: () => void = () => {};
  #refusedLoginCount = 0;
  #lastReportedReason: string | undefined;
  #lastRecheckAt = -Infinity;
  /**
   * Aborts the running check of whether the brokers expect the TLS handshake before their INFO. `undefined`
   * if no check runs.
   */
  #handshakeOrderDetection: AbortController | undefined;
  /** The TLS options that were given to the library, which reads them again for each attempt. */
  #tlsOptions: { servername?: string } | undefined;
  #latestLoginInboxPrefix: string | undefined;
  #inboxPrefixOverride: string | undefined;

  constructor(
    private readonly options: NatsTransportOptions,
    private readonly clock: Clock,
  ) {}

  get connectionOptions(): ConnectionOptions & { readonly authenticator: Authenticator } {
    const authenticator: Authenticator = (nonce) => {
      const loginFields = this.options.authenticator?.(nonce);
      // Remember this attempt's inbox prefix now. Other connections may share the credentials file, and
      // switch it to another secret.
      this.#latestLoginInboxPrefix = this.#offeredInboxPrefix;
      this.onAttempt();
      return this.options.onUnresponsive === undefined
        ? loginFields
        : Object.assign({ [CHOOSES_BROKER]: true }, loginFields);
    };
    const reconnectDelayHandler = (): number => {
      const minDelayMs = this.#refusedLoginCount > TOLERATED_REFUSALS ? RETRY_AFTER_REFUSAL_MS : 0;
      return Math.round(Math.max(minDelayMs, reconnectWaitMsOf(this.options)) * (1 + Math.random()));
    };
    const options = connectionOptions(this.options);
    const servername = this.options.first?.tlsName;
    if (servername && options.tls) this.#tlsOptions = Object.assign(options.tls, { servername });
    return { ...options, authenticator, reconnectDelayHandler };
  }

  /** The inbox prefix that belongs to the user of the latest login attempt. */
  get inboxPrefix(): string {
    return this.#latestLoginInboxPrefix ?? this.#offeredInboxPrefix;
  }

  /** The inbox prefix that belongs to the user whom the credentials currently name. */
  get #offeredInboxPrefix(): string {
    const inboxPrefix = this.#inboxPrefixOverride ?? this.options.inboxPrefix ?? "_INBOX";
    return this.options.credentialsFile?.inboxPrefix(inboxPrefix) ?? inboxPrefix;
  }

  /** Replaces the option `inboxPrefix`. Call it before anything subscribes. */
  changeInboxPrefix(inboxPrefix: string): void {
    this.#inboxPrefixOverride = inboxPrefix;
    this.#latestLoginInboxPrefix = this.#offeredInboxPrefix;
  }

  /** Records that a login has succeeded, and resets the tracking of failures. */
  succeeded(): void {
    // The TLS server name applied only to the broker of the initial connection.
    delete this.#tlsOptions?.servername;
    this.options.credentialsFile?.accept();
    this.options.tls?.accept();
    this.#refusedLoginCount = 0;
    this.#lastReportedReason = undefined;
    this.cancelOrderDetection();
  }

  /**
   * Handles a status event of the library.
   *
   * @returns True if the event is a refused login, which needs no further notice.
   */
  handleStatus({ type, data }: Status): boolean {
    const { tls, credentialsFile } = this.options;
    if (
      type === DebugEvents.Reconnecting &&
      tls !== undefined &&
      this.#handshakeOrderDetection === undefined &&
      this.#tryStartRecheck()
    ) {
      this.#reportLoginFailure(tls.problem);
      void this.#detectHandshakeOrder(true);
    }
    if (type !== Events.Error || data !== ErrorCode.AuthorizationViolation) return false;
    this.#refusedLoginCount += 1;
    if (this.#refusedLoginCount > TOLERATED_REFUSALS)
      this.#reportLoginFailure(
        tls?.problem ?? credentialsFile?.whyRefused() ?? "the broker refuses the user",
      );
    return true;
  }

  /** True if the credentials file has a secret that wasn't tried yet. */
  hasNewSecret(): boolean {
    return this.#tryStartRecheck() && this.options.credentialsFile?.refresh() === true;
  }

  /**
   * True if the first attempt uses the wrong order of TLS handshake and INFO. See
   * `BrokerTls.detectHandshakeOrder`.
   */
  async hasWrongHandshakeOrder(): Promise<boolean> {
    const { tls, first } = this.options;
    return first?.isHandshakeFirst !== tls?.isHandshakeFirst && this.#detectHandshakeOrder(false);
  }

  cancelOrderDetection(): void {
    this.#handshakeOrderDetection?.abort();
    this.#handshakeOrderDetection = undefined;
  }

  async #detectHandshakeOrder(isReconnect: boolean): Promise<boolean> {
    const { tls } = this.options;
    if (tls === undefined) return false;
    const detection = (this.#handshakeOrderDetection = new AbortController());
    const isOrderWrong = await tls.detectHandshakeOrder(
      connectTimeoutMsOf(this.options),
      detection.signal,
      isReconnect,
    );
    if (this.#handshakeOrderDetection === detection) this.cancelOrderDetection();
    return isOrderWrong;
  }

  /**
   * Returns true, and records the time, if `RECHECK_INTERVAL_MS` has passed since the credential files or the
   * handshake order were last checked.
   */
  #tryStartRecheck(): boolean {
    const now = this.clock.now();
    if (now - this.#lastRecheckAt < RECHECK_INTERVAL_MS) return false;
    this.#lastRecheckAt = now;
    return true;
  }

  #reportLoginFailure(reason: string | undefined): void {
    if (reason === undefined || reason === this.#lastReportedReason) return;
    this.#lastReportedReason = reason;
    this.options.onNotice?.({ kind: "login-failed", reason });
  }
}
