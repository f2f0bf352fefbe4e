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

/** So many refusals are no reason to slow down or to warn: a broker that reloads refuses everybody, and two secrets may be tried. */
const USUAL_REFUSALS = 3;
/** The least time between attempts after more refusals. The broker logs each. */
const REFUSED_WAIT_MS = 500;
/** Files and brokers are looked at no more often than this, besides the attempts themselves. */
const LOOK_MS = 1000;

/** Follows the attempts of one connection to log in: tells its secrets what has worked, and its owner why nothing does. */
export class LoginAttempts {
  /** Called during each login, once the user is chosen. The library hasn't repeated its subscriptions yet. */
  onAttempt: () => void = () => {};
  #refusals = 0;
  #reported: string | undefined;
  #lookedAt = -Infinity;
  #search: AbortController | undefined;
  /** The library reads these again for each attempt. */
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
      return this.options.onSilent === undefined ? proof : Object.assign({ [CHOOSES_BROKER]: true }, proof);
    };
    const reconnectDelayHandler = (): number => {
      const leastMs = this.#refusals > USUAL_REFUSALS ? REFUSED_WAIT_MS : 0;
      return Math.round(Math.max(leastMs, reconnectWaitMsOf(this.options)) * (1 + Math.random()));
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
    this.#reported = undefined;
    this.endSearch();
  }

  /** @returns True if the event is a refused login, which needs no further notice. */
  follow({ type, data }: Status): boolean {
    const { tls, credentialsFile } = this.options;
    if (
      type === DebugEvents.Reconnecting &&
      tls !== undefined &&
      this.#search === undefined &&
      this.#mayLook()
    ) {
      this.#report(tls.problem);
      void this.#findOrder(true);
    }
    if (type !== Events.Error || data !== ErrorCode.AuthorizationViolation) return false;
    this.#refusals += 1;
    if (this.#refusals > USUAL_REFUSALS)
      this.#report(tls?.problem ?? credentialsFile?.whyRefused() ?? "the broker refuses the user");
    return true;
  }

  /** True if the file has a secret that wasn't tried yet. */
  hasNewSecret(): boolean {
    return this.#mayLook() && this.options.credentialsFile?.refresh() === true;
  }

  /** Checks the order of the first attempt. See `BrokerTls.findOrder`. */
  async hasWrongOrder(): Promise<boolean> {
    const { tls, first } = this.options;
    return first?.isHandshakeFirst !== tls?.isHandshakeFirst && this.#findOrder(false);
  }

  endSearch(): void {
    this.#search?.abort();
    this.#search = undefined;
  }

  async #findOrder(isReconnect: boolean): Promise<boolean> {
    const { tls } = this.options;
    if (tls === undefined) return false;
    const search = (this.#search = new AbortController());
    const isWrong = await tls.findOrder(connectTimeoutMsOf(this.options), search.signal, isReconnect);
    if (this.#search === search) this.endSearch();
    return isWrong;
  }

  #mayLook(): boolean {
    const now = this.clock.now();
    if (now - this.#lookedAt < LOOK_MS) return false;
    this.#lookedAt = now;
    return true;
  }

  #report(reason: string | undefined): void {
    if (reason === undefined || reason === this.#reported) return;
    this.#reported = reason;
    this.options.onNotice?.({ kind: "login-failed", reason });
  }
}
