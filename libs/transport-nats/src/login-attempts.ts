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
 * This many refused logins are no reason to slow down or to warn. A broker that reloads refuses everybody,
 * and two secrets may be tried.
 */
const TOLERATED_REFUSALS = 3;
/** The shortest time between attempts after more refusals than that. The broker logs each refusal. */
const REFUSED_WAIT_MS = 500;
/**
 * The shortest time between two checks of the credential files or of the brokers' handshake order, apart from
 * the attempts themselves.
 */
const RECHECK_INTERVAL_MS = 1000;

/**
 * Tracks the login attempts of one connection. It records which credentials have worked, and reports to the
 * connection's owner why logins fail.
 */
export class LoginAttempts {
  /** Called during each login, once the user is chosen. The library hasn't repeated its subscriptions yet. */
  onAttempt: () => void = () => {};
  #refusals = 0;
  #lastReportedReason: string | undefined;
  #lastRecheckAt = -Infinity;
  #orderDetection: AbortController | undefined;
  /** The TLS options that were given to the library, which reads them again for each attempt. */
  #tlsOptions: { servername?: string } | undefined;
  #inboxPrefix: string | undefined;
  #changedInboxPrefix: string | undefined;

  constructor(
    private readonly options: NatsTransportOptions,
    private readonly clock: Clock,
  ) {}

  get connectionOptions(): ConnectionOptions {
    const authenticator: Authenticator = (nonce) => {
      const proof = this.options.authenticator?.(nonce);
      // Other connections may share the file, and offer another secret next.
      this.#inboxPrefix = this.#offeredInboxPrefix;
      this.onAttempt();
      return this.options.onUnresponsive === undefined
        ? proof
        : Object.assign({ [CHOOSES_BROKER]: true }, proof);
    };
    const reconnectDelayHandler = (): number => {
      const minDelayMs = this.#refusals > TOLERATED_REFUSALS ? REFUSED_WAIT_MS : 0;
      return Math.round(Math.max(minDelayMs, reconnectWaitMsOf(this.options)) * (1 + Math.random()));
    };
    const options = connectionOptions(this.options);
    const servername = this.options.first?.tlsName;
    if (servername && options.tls) this.#tlsOptions = Object.assign(options.tls, { servername });
    return { ...options, authenticator, reconnectDelayHandler };
  }

  /** The inbox prefix of the last attempt's user. */
  get inboxPrefix(): string {
    return this.#inboxPrefix ?? this.#offeredInboxPrefix;
  }

  get #offeredInboxPrefix(): string {
    const inboxPrefix = this.#changedInboxPrefix ?? this.options.inboxPrefix ?? "_INBOX";
    return this.options.credentialsFile?.inboxPrefix(inboxPrefix) ?? inboxPrefix;
  }

  /** Replaces the option `inboxPrefix`. Call it before anything subscribes. */
  changeInboxPrefix(inboxPrefix: string): void {
    this.#changedInboxPrefix = inboxPrefix;
    this.#inboxPrefix = this.#offeredInboxPrefix;
  }

  succeeded(): void {
    delete this.#tlsOptions?.servername; // it was the name of the first broker
    this.options.credentialsFile?.accept();
    this.options.tls?.accept();
    this.#refusals = 0;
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
      this.#orderDetection === undefined &&
      this.#tryStartRecheck()
    ) {
      this.#report(tls.problem);
      void this.#detectHandshakeOrder(true);
    }
    if (type !== Events.Error || data !== ErrorCode.AuthorizationViolation) return false;
    this.#refusals += 1;
    if (this.#refusals > TOLERATED_REFUSALS)
      this.#report(tls?.problem ?? credentialsFile?.whyRefused() ?? "the broker refuses the user");
    return true;
  }

  /** True if the file has a secret that wasn't tried yet. */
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
    this.#orderDetection?.abort();
    this.#orderDetection = undefined;
  }

  async #detectHandshakeOrder(isReconnect: boolean): Promise<boolean> {
    const { tls } = this.options;
    if (tls === undefined) return false;
    const detection = (this.#orderDetection = new AbortController());
    const isWrong = await tls.detectHandshakeOrder(
      connectTimeoutMsOf(this.options),
      detection.signal,
      isReconnect,
    );
    if (this.#orderDetection === detection) this.cancelOrderDetection();
    return isWrong;
  }

  #tryStartRecheck(): boolean {
    const now = this.clock.now();
    if (now - this.#lastRecheckAt < RECHECK_INTERVAL_MS) return false;
    this.#lastRecheckAt = now;
    return true;
  }

  #report(reason: string | undefined): void {
    if (reason === undefined || reason === this.#lastReportedReason) return;
    this.#lastReportedReason = reason;
    this.options.onNotice?.({ kind: "login-failed", reason });
  }
}
