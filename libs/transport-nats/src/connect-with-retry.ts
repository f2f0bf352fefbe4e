import { EMPTY_BYTES, hideCredentials, messageOf } from "@quorate/base";
import { type Transport, subjectMatches } from "@quorate/transport";
import { BrokerDeniedError, BrokerUnreachableError } from "./errors";
import { NatsTransport, type NatsTransportDependencies } from "./nats-transport";
import type { TransportNotice } from "./notice";
import type { NatsTransportOptions } from "./options";

export interface RetryingTransportOptions extends Omit<NatsTransportOptions, "onNotice"> {
  /** The broker permissions that the process needs. If unset, all permission denials are only logged. */
  readonly needs?: BrokerNeeds;
}

export interface ConnectRetryOptions {
  /**
   * How long to keep retrying, in milliseconds. After that, no new pass over all brokers starts. 0 means a
   * single pass.
   */
  readonly waitMs: number;
  /**
   * Receives a warning each time all brokers have failed to respond, which is every few seconds. After
   * connecting, the logger also receives the broker's notices.
   */
  readonly logger: { warn(message: string, fields: Readonly<Record<string, unknown>>): void };
  /**
   * Called if the broker later denies a permission that is listed in `needs`, so that the process can't work
   * any more. May be called several times.
   */
  readonly denied?: (error: BrokerDeniedError) => void;
}

/**
 * Connects like `NatsTransport.connect`, but keeps trying while no broker answers, because services and
 * brokers may start in any order. Then checks that the broker allows this process to publish what it needs.
 * Permissions belong to the user, so they are the same for all connections of the process.
 *
 * @throws {BrokerUnreachableError} No broker answered within `waitMs`.
 * @throws {BrokerRefusedError} The login was refused. Thrown at once, because waiting doesn't help.
 * @throws {BrokerDeniedError} A needed permission is missing. Thrown at once too.
 * @throws {TransportConfigurationError} Thrown at once too.
 */
export async function connectWithRetry(
  options: RetryingTransportOptions,
  { waitMs, logger, denied }: ConnectRetryOptions,
  dependencies: NatsTransportDependencies,
): Promise<Transport> {
  const { clock } = dependencies;
  const { servers, needs } = options;
  const deadline = clock.now() + waitMs;
  const monitor = new PermissionMonitor(needs, logger);
  const monitoredOptions = { ...options, onNotice: monitor.onNotice };
  for (;;) {
    try {
      // The last attempt keeps the full connect timeout, even beyond the deadline, because the same timeout
      // applies to all later reconnects.
      const transport = await NatsTransport.connect(monitoredOptions, dependencies);
      await monitor.probe(transport);
      monitor.denied = denied;
      return transport;
    } catch (error) {
      if (!(error instanceof BrokerUnreachableError)) throw error;
      const remainingMs = Math.round(deadline - clock.now());
      if (remainingMs <= 0) throw new BrokerUnreachableError(servers, waitMs, { cause: error.cause });
      logger.warn("no broker answers yet", {
        servers: servers.map(hideCredentials),
        leftMs: remainingMs,
        reason: messageOf(error.cause),
      });
    }
  }
}

/**
 * Monitors the broker's permission denials, and separates those that stop the process from working from
 * harmless ones.
 */
class PermissionMonitor {
  /**
   * Called when the broker denies a needed permission after startup. Unset during the initial permission
   * probe.
   */
  denied: ((error: BrokerDeniedError) => void) | undefined;
  /** Collects the denials of needed permissions while `probe` runs. `undefined` at all other times. */
  #denialsDuringProbe: BrokerDeniedError[] | undefined;

  constructor(
    private readonly needs: BrokerNeeds | undefined,
    private readonly logger: ConnectRetryOptions["logger"],
  ) {}

  readonly onNotice = (notice: TransportNotice): void => {
    if (notice.kind === "login-failed")
      return this.logger.warn("cannot log in to the broker; trying again", { reason: notice.reason });
    if (notice.kind !== "permission-denied" || this.needs === undefined || !isNeeded(notice, this.needs))
      return this.logger.warn("broker notice", { notice });
    const { operation, subject } = notice;
    const error = new BrokerDeniedError(operation === "subscription" ? "subscribe to" : "publish to", [
      subject,
    ]);
    if (this.#denialsDuringProbe !== undefined) this.#denialsDuringProbe.push(error);
    else this.denied?.(error);
  };

  /**
   * Tests this process's permissions: publishes an empty message to each subject in `needs.probes`, and
   * throws if the broker denies one. The broker reports a denial before it answers the `flush` that follows.
   */
  async probe(transport: Transport): Promise<void> {
    if (this.needs === undefined) return;
    this.#denialsDuringProbe = [];
    for (const subject of this.needs.probes) transport.publish(subject, EMPTY_BYTES);
    // If the connection breaks meanwhile, the library reconnects, and missing permissions are reported later.
    await transport.flush().catch(() => undefined);
    const denials = this.#denialsDuringProbe;
    this.#denialsDuringProbe = undefined;
    const [firstDenial] = denials;
    if (firstDenial === undefined) return;
    await transport[Symbol.asyncDispose]();
    const denialsOfSameOperation = denials.filter(({ operation }) => operation === firstDenial.operation);
    throw new BrokerDeniedError(
      firstDenial.operation,
      denialsOfSameOperation.flatMap(({ subjects }) => subjects),
    );
  }
}

/** The permissions that a process needs. Subjects may have wildcards. */
export interface BrokerNeeds {
  /**
   * The subjects to which the process publishes. A denial on them stops the process, so they must not match a
   * reply subject that a client can choose.
   */
  readonly publish: readonly string[];
  /** The subjects to which the process subscribes, each either exactly or as a wider pattern. */
  readonly subscribe: readonly string[];
  /**
   * Subjects without subscribers, for testing permissions. Publishing an empty message to them shows at once
   * whether the broker allows publishing.
   */
  readonly probes: readonly string[];
}

/**
 * Matches the subject of the process's inbox subscription, for any broker user. An inbox subject identifies
 * its user, and renewed credentials may belong to another user than the one for which `BrokerNeeds` was
 * built.
 */
const OWN_INBOX_SUBSCRIPTION = /\.inbox\.[^.]+\.[^.]+\.\*\.\*$/;

type Denial = Extract<TransportNotice, { readonly kind: "permission-denied" }>;

/**
 * True if the process can't work without the denied permission. Other denials must not stop the process: a
 * requester chooses the reply subject, and could choose a subject to which this process may not publish.
 */
export function isNeeded({ operation, subject }: Denial, needs: BrokerNeeds): boolean {
  const matchesSubject = (patterns: readonly string[]): boolean =>
    patterns.some((pattern) => pattern === subject || subjectMatches(pattern, subject));
  return (
    (operation !== "subscription" && (matchesSubject(needs.publish) || needs.probes.includes(subject))) ||
    (operation !== "publish" && matchesSubject(needs.subscribe)) ||
    (operation === "subscription" && OWN_INBOX_SUBSCRIPTION.test(subject))
  );
}
