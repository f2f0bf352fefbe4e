import { type Clock, pause, type Timer } from "@quorate/base";
import { TransportCore, type ShortWay, type Transport } from "@quorate/transport";
import { connect, NatsError, type NatsConnection } from "nats";
import { BrokerPings } from "./broker-pings";
import { internalsOf } from "./client-internals";
import { BrokerRefusedError, BrokerUnreachableError } from "./errors";
import { NatsLink } from "./nats-link";
import {
  checkOptions,
  checkPayloadLimit,
  connectionOptions,
  connectTimeoutMsOf,
  neededPayloadBytes,
  reconnectWaitMsOf,
  type NatsTransportOptions,
} from "./options";
import { tlsErrorOf, withCertificateHint, type BrokerTlsError } from "./tls-advice";

export interface NatsTransportDependencies {
  readonly clock: Clock;
  /** Carries some of the messages without the broker. */
  readonly shortWay?: ShortWay | undefined;
  /** Shared with other connections to the same broker. Default: this connection pings by itself. */
  readonly pings?: BrokerPings | undefined;
}

/** {@link Transport} on a NATS broker. */
export const NatsTransport = {
  /**
   * Connects to one of the brokers. Tries all of them until `connectTimeoutMs` is over. Later the transport reconnects
   * by itself, without end.
   *
   * @throws {BrokerUnreachableError} No broker answered in time.
   * @throws {BrokerRefusedError} Brokers refused the login twice.
   * @throws {TransportConfigurationError} The options contradict each other or the broker's payload limit.
   */
  async connect(options: NatsTransportOptions, dependencies: NatsTransportDependencies): Promise<Transport> {
    const { clock, shortWay } = dependencies;
    checkOptions(options);
    const connection = await dial(options, clock);
    try {
      checkPayloadLimit(options, connection.info?.max_payload ?? 0);
      const internals = internalsOf(connection);
      internals.restoreServers(options.servers);
      internals.retryRefusedLogins();
      internals.ignoreClockChanges();
      internals.reserveSplitPayloads();
      const link = new NatsLink(
        {
          inboxPrefix: options.inboxPrefix,
          inboxTag: options.inboxTag,
          onBroker: options.onBroker,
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
      const joined = shortWay?.join(link) ?? link;
      const core = new TransportCore(options, { clock, link: joined, scheduler: { post: queueMicrotask } });
      return Object.assign(core, { broker: () => brokerOf(connection) });
    } catch (error) {
      await connection.close();
      throw error;
    }
  },
};

function brokerOf(connection: NatsConnection): ReturnType<NonNullable<Transport["broker"]>> {
  const { info } = connection;
  return info && { name: info.server_name, version: info.version, address: connection.getServer() };
}

async function dial(options: NatsTransportOptions, clock: Clock): Promise<NatsConnection> {
  const withinMs = connectTimeoutMsOf(options);
  const deadline = clock.now() + withinMs;
  let cause: unknown = "no answer";
  let tlsError: BrokerTlsError | undefined;
  let wasRefused = false;
  for (;;) {
    const leftMs = deadline - clock.now();
    if (leftMs <= 0)
      throw new BrokerUnreachableError(options.servers, withinMs, {
        cause: tlsError ?? (options.tls === undefined ? cause : withCertificateHint(cause)),
      });
    const dialled = connect(connectionOptions(options));
    try {
      return await within(leftMs, dialled, clock);
    } catch (error) {
      if (error instanceof NatsError && error.isAuthError()) {
        // While nats-server reads a changed configuration, it refuses correct logins, too.
        if (wasRefused) throw new BrokerRefusedError(options.servers, { cause: error });
        wasRefused = true;
      }
      cause = error;
      tlsError ??= tlsErrorOf(error);
      void dialled.then((tooLate) => tooLate.close()).catch(() => {});
    }
    await pause(reconnectWaitMsOf(options), clock);
  }
}

/** The library limits neither the time of a DNS lookup nor the total time of its attempts. */
async function within<T>(limitMs: number, result: Promise<T>, clock: Clock): Promise<T> {
  let timer: Timer | undefined;
  const late = new Promise<never>((_resolve, reject) => {
    timer = clock.setTimer(limitMs, () => reject(new Error("no answer in time")));
  });
  try {
    return await Promise.race([result, late]);
  } finally {
    timer?.cancel();
  }
}
