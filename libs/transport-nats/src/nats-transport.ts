import { type Clock, pause, type Timer } from "@quorate/base";
import { TransportCore, type DirectLinkProvider, type Transport } from "@quorate/transport";
import { NatsError, type NatsConnection } from "nats";
import { connectAbortably } from "./abortable-connect";
import { brokerHasUsers } from "./broker-info";
import { BrokerPings } from "./broker-pings";
import { internalsOf } from "./client-internals";
import { BrokerClosedError, BrokerRefusedError, BrokerUnreachableError } from "./errors";
import { LoginAttempts } from "./login-attempts";
import { NatsLink } from "./nats-link";
import {
  checkOptions,
  checkPayloadLimit,
  connectTimeoutMsOf,
  neededPayloadBytes,
  reconnectWaitMsOf,
  type NatsTransportOptions,
} from "./options";
import { readRefusal } from "./refused-connections";
import { NoResponseError, toTlsError, withTlsHint, type BrokerTlsError } from "./tls-advice";

export interface NatsTransportDependencies {
  readonly clock: Clock;
  /** Provides direct connections between processes, over which some messages bypass the broker. */
  readonly directLink?: DirectLinkProvider | undefined;
  /**
   * A pinger that is shared with other connections to the same broker. By default the connection gets its
   * own.
   */
  readonly pings?: BrokerPings | undefined;
}

/** {@link Transport} on a NATS broker. */
export const NatsTransport = {
  /**
   * Connects to one of the brokers, trying all of them until `connectTimeoutMs` has passed. Afterwards the
   * transport reconnects automatically and indefinitely.
   *
   * @throws {BrokerUnreachableError} No broker answered in time.
   * @throws {BrokerRefusedError} Brokers refused the login twice.
   * @throws {TransportConfigurationError} The options contradict each other or the broker's payload limit.
   */
  async connect(options: NatsTransportOptions, dependencies: NatsTransportDependencies): Promise<Transport> {
    const { clock, directLink } = dependencies;
    checkOptions(options);
    const { connection, logins } = await dial(options, clock);
    try {
      checkPayloadLimit(options, connection.info?.max_payload ?? 0);
      if (options.inboxPrefixFromInfo !== undefined)
        logins.changeInboxPrefix(options.inboxPrefixFromInfo(connection.info));
      const internals = internalsOf(connection);
      internals.restoreServers(options.servers);
      if (options.first !== undefined) internals.setTlsServerNames(options.first);
      internals.retryRefusedLogins();
      internals.endAbandonedAttempts();
      internals.ignoreClockChanges();
      internals.reserveSplitPayloads();
      const link = new NatsLink(
        {
          logins,
          inboxTag: options.inboxTag,
          onServerInfo: options.onServerInfo,
          onAddresses: options.onAddresses,
          onUnresponsive: options.onUnresponsive,
          tls: options.tls,
          drainTimeoutMs: options.drainTimeoutMs ?? 1000,
          neededPayloadBytes: neededPayloadBytes(options),
          onNotice: options.onNotice ?? (() => {}),
          endsDeniedRequests: options.endsDeniedRequests ?? false,
          pings: dependencies.pings ?? new BrokerPings(options, clock),
          lameDuck: {
            beforeMove: options.beforeMove ?? (() => Promise.resolve()),
            withinMs: options.moveWithinMs ?? 1000,
          },
        },
        connection,
        internals,
        clock,
      );
      const linkWithDirectPaths = directLink?.wrap(link) ?? link;
      const transport = new TransportCore(options, {
        clock,
        link: linkWithDirectPaths,
        scheduler: { post: queueMicrotask },
      });
      return Object.assign(transport, {
        broker: () => describeBroker(connection),
        brokerHasUsers: () => connection.info && brokerHasUsers(connection.info),
        inboxPrefix: () => logins.inboxPrefix,
      });
    } catch (error) {
      await connection.close();
      throw error;
    }
  },
};

function describeBroker(connection: NatsConnection): ReturnType<NonNullable<Transport["broker"]>> {
  const { info } = connection;
  return info && { name: info.server_name, version: info.version, address: connection.getServer() };
}

/**
 * Connects to a broker and logs in. Returns the plain NATS connection, without a `Transport` around it.
 *
 * @throws As `NatsTransport.connect` does.
 */
export async function dial(
  options: NatsTransportOptions,
  clock: Clock,
): Promise<{ readonly connection: NatsConnection; readonly logins: LoginAttempts }> {
  const connectTimeoutMs = connectTimeoutMsOf(options);
  const initialDeadline = clock.now() + connectTimeoutMs;
  // The deadline is extended if the brokers turn out to expect the TLS handshake first (`handshake_first`).
  let deadline = initialDeadline;
  let lastError: unknown = new NoResponseError("no answer");
  let tlsError: BrokerTlsError | undefined;
  let wasLoginRefused = false;
  for (;;) {
    const remainingMs = deadline - clock.now();
    if (remainingMs <= 0) {
      const knownCause =
        tlsError ?? (options.first === undefined ? await findRefusal(options.servers) : undefined);
      throw new BrokerUnreachableError(options.servers, connectTimeoutMs, {
        cause: knownCause ?? withTlsHint(lastError, options.tls !== undefined),
      });
    }
    const logins = new LoginAttempts(options, clock);
    const attempt = new AbortController();
    const connecting = connectAbortably(logins.connectionOptions, attempt.signal);
    const handshakeOrderCheck = logins.hasWrongHandshakeOrder().then((isOrderWrong) => {
      if (!isOrderWrong) return connecting;
      deadline = Math.min(clock.now(), initialDeadline) + connectTimeoutMs;
      throw new NoResponseError();
    });
    try {
      const connection = await withTimeLimit(
        remainingMs,
        Promise.race([connecting, handshakeOrderCheck]),
        clock,
      );
      logins.succeeded();
      return { connection, logins };
    } catch (error) {
      attempt.abort();
      logins.cancelOrderDetection();
      if (error instanceof NatsError && error.isAuthError()) {
        // A single refusal is retried, because nats-server refuses even correct logins while it reloads its
        // configuration.
        if (wasLoginRefused)
          throw new BrokerRefusedError(options.servers, {
            cause: error,
            why: options.credentialsFile?.whyRefused(),
          });
        wasLoginRefused = true;
      }
      lastError = error;
      // With `first`, the caller has chosen one broker, and decides itself when to try again. So don't retry
      // here.
      if (options.first !== undefined) deadline = 0;
      tlsError ??= toTlsError(error);
      void connecting.then((lateConnection) => lateConnection.close()).catch(() => {});
    }
    await pause(reconnectWaitMsOf(options), clock);
  }
}

/**
 * Asks the brokers whether they refuse connections, and returns the first refusal. This is needed because
 * during the first connect the library reports a timeout instead of a broker's refusal.
 */
async function findRefusal(servers: readonly string[]): Promise<BrokerClosedError | undefined> {
  const refusalText = (await Promise.all(servers.map(readRefusal))).find((refusal) => refusal !== undefined);
  return refusalText === undefined ? undefined : new BrokerClosedError(refusalText);
}

/**
 * Rejects if `result` takes longer than `limitMs`. The library limits neither the time of a DNS lookup nor
 * the total time of its attempts.
 */
async function withTimeLimit<T>(limitMs: number, result: Promise<T>, clock: Clock): Promise<T> {
  let timer: Timer | undefined;
  const timeout = new Promise<never>((_resolve, reject) => {
    timer = clock.setTimer(limitMs, () => reject(new NoResponseError()));
  });
  try {
    return await Promise.race([result, timeout]);
  } finally {
    timer?.cancel();
  }
}
