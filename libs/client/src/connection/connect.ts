import { messageOf, type Clock } from "@quorate/base";
import {
  ANONYMOUS_INBOX,
  ANONYMOUS_USER,
  parseClusterName,
  PRIVATE_BROKER_SUFFIX,
  PublicSubjects,
} from "@quorate/protocol";
import { DEFAULT_FRAGMENT_BYTES, InstanceChoice, TransportCore, type Transport } from "@quorate/transport";
import { fetchBrokerInfo, brokerAccess, NatsTransport, type BrokerAddress } from "@quorate/transport-nats";
import { BrokerChoice, type BrokerConnection } from "../policy/broker-choice";
import type { LeaderSearch } from "../policy/call-policy";
import { warnOnce } from "../warnings";
import { ApplicationLink } from "./application-link";
import { privacyError, type BrokerServerInfo, type PrivacyCheck } from "./broker-privacy";
import { BrokerDenials } from "./broker-denials";
import { KnownBrokers } from "./known-brokers";
import type { BrokerOptions, ClusterOptions, SharedConnectionOptions } from "./connect-options";

/** The client options that determine the inbox prefix, on which the client receives responses. */
interface InboxOptions extends ClusterOptions {
  readonly credentials?: unknown;
}

export type AnyConnectOptions = InboxOptions & (BrokerOptions | SharedConnectionOptions);

/** An open transport, and the prefix of the subjects on which the broker lets it receive. */
export interface OpenConnection {
  readonly transport: Transport;
  readonly inboxPrefix: string;
  /**
   * Returns an error if other clients of the broker could read a password or token sent over this connection.
   */
  readonly secrecy: PrivacyCheck;
  /** Tracks the subjects that the broker has denied to this connection, and the broker's other errors. */
  readonly denials: BrokerDenials;
  /**
   * Chooses the broker, and moves the connection to another broker if needed. `undefined` if the client uses
   * the application's own connection.
   */
  readonly choice?: LeaderSearch;
  /**
   * Returns the inbox prefix that this client would use in the given cluster, or while the cluster is
   * unknown.
   */
  readonly inboxPrefixForCluster: (cluster: string | undefined) => string;
  /** Returns the name of the NATS cluster, if it is also a valid name for a Quorate cluster. */
  readonly brokerCluster: () => string | undefined;
}

/**
 * Returns the prefix of a user's private inbox, or `defaultPrefix` if the user or the cluster is unknown. A
 * user needs a private inbox, because other brokers of the cluster may let every client subscribe to
 * `_INBOX`.
 */
function userInboxPrefix(
  cluster: string | undefined,
  user: string | undefined,
  defaultPrefix: string,
): string {
  return cluster === undefined || user === undefined
    ? defaultPrefix
    : new PublicSubjects(parseClusterName(cluster)).inbox(user);
}

/**
 * For a client without a broker login: returns the broker user whose private inbox the client uses. Only a
 * client with cluster credentials needs such an inbox.
 */
function anonymousUser({ credentials }: InboxOptions): string | undefined {
  return credentials === undefined ? undefined : ANONYMOUS_USER;
}

function natsClusterName(broker: BrokerServerInfo | undefined): string | undefined {
  return /^[\w-]{1,64}$/.exec(broker?.cluster ?? "")?.[0];
}

/** Connects to a broker, or uses the application's connection. */
export async function openConnection(options: AnyConnectOptions, clock: Clock): Promise<OpenConnection> {
  return usesSharedConnection(options)
    ? shareConnection(options, { clock })
    : connectToBroker(options, { clock });
}

function usesSharedConnection(options: AnyConnectOptions): options is SharedConnectionOptions & InboxOptions {
  return "connection" in options && options.connection !== undefined;
}

interface DialedConnection extends BrokerConnection {
  /** Sends the health checks of this connection to a responsive gateway. */
  readonly checks: InstanceChoice;
  readonly serverInfo: () => BrokerServerInfo | undefined;
  /** Returns the broker addresses that this connection knows: configured, or announced by its broker. */
  readonly addresses: () => readonly BrokerAddress[];
  /**
   * Returns an error if other clients of the broker could read a password or token sent over this connection.
   */
  readonly secrecy: PrivacyCheck;
}

const SERVER_INFO_TIMEOUT_MS = 2000;

/** Connects to one of the brokers. */
async function connectToBroker(
  options: BrokerOptions & InboxOptions,
  { clock }: { readonly clock: Clock },
): Promise<OpenConnection> {
  const { servers, tls, credentialsFile } = options;
  const denials = new BrokerDenials(options.onDenied);
  const { login, ...accessOptions } = brokerAccess({
    natsUrl: typeof servers === "string" ? splitAddresses(servers) : servers,
    brokerCredentials: credentialsFile,
    needsTls: tls !== undefined,
    brokerTrustedCaFile: tls?.trustedCaFile,
    brokerCertFile: tls?.certFile,
    brokerKeyFile: tls?.keyFile,
  });
  const inboxPrefixForCluster = (cluster: string | undefined): string =>
    userInboxPrefix(cluster, login ?? anonymousUser(options), ANONYMOUS_INBOX);
  let inboxPrefix = inboxPrefixForCluster(options.cluster);
  // A user's inbox prefix contains the cluster's name, which may not be known yet. But a broker that a member
  // runs gives that name in its server info, so the prefix can be guessed. Without the guess, the client
  // would use the default inbox. Such a broker denies that inbox to a logged-in user, and logs an error.
  const guessInboxPrefix = (broker: BrokerServerInfo | undefined): string => {
    if (broker?.server_name?.endsWith(PRIVATE_BROKER_SUFFIX) === true)
      inboxPrefix = inboxPrefixForCluster(natsClusterName(broker));
    return inboxPrefix;
  };
  const shouldGuessInboxPrefix = options.cluster === undefined && login !== undefined;
  const knownBrokers = new KnownBrokers(clock);
  const dial = async (preferredBroker?: BrokerAddress): Promise<DialedConnection> => {
    let serverInfo: BrokerServerInfo | undefined;
    let addresses: readonly BrokerAddress[] = [];
    let connection: DialedConnection | undefined = undefined;
    const isCurrentConnection = (): boolean =>
      connection === undefined ? preferredBroker === undefined : connection === brokerChoice.current;
    const transport = await NatsTransport.connect(
      {
        ...accessOptions,
        first: preferredBroker,
        inboxPrefix,
        inboxPrefixFromInfo:
          shouldGuessInboxPrefix && preferredBroker === undefined ? guessInboxPrefix : undefined,
        name: options.name ?? "quorate-client",
        onAddresses: (announced) => {
          addresses = announced;
          if (isCurrentConnection()) knownBrokers.update(addresses);
        },
        onUnresponsive: () => brokerChoice.silent(connection!),
        onServerInfo: (info) => (serverInfo = info),
        onNotice: (notice) => {
          if (notice.kind === "permission-denied") {
            const isForHealthCheck = connection?.checks.handleDenial(notice.subject) === true;
            if (!isForHealthCheck && isCurrentConnection()) denials.handleDenial(notice.subject);
          }
          if (!isCurrentConnection()) return;
          if (notice.kind === "broker-error") denials.handleBrokerError(notice.error);
          if (notice.kind === "not-publishable") denials.handleBrokerError(messageOf(notice.error));
          if (notice.kind !== "login-failed") return;
          denials.loginError = `cannot log in to the broker: ${notice.reason}`;
          warnOnce("QUORATE_LOGIN_FAILED", `The client ${denials.loginError}. It keeps trying.`);
        },
      },
      { clock },
    );
    const checkPrivacy = (): ReturnType<PrivacyCheck> => privacyError(serverInfo, login !== undefined);
    return (connection = {
      transport,
      checks: new InstanceChoice({}, transport, clock),
      secrecy: checkPrivacy,
      isPrivate: () => checkPrivacy() === undefined,
      serverInfo: () => serverInfo,
      addresses: () => addresses,
    });
  };
  const brokerDialer = {
    addresses: (): string[] => knownBrokers.failoverOrder(brokerChoice.current.transport.broker?.()?.address),
    dial: async (address: string, needsDifferentBroker: boolean): Promise<DialedConnection> => {
      const broker = knownBrokers.get(address)!;
      // Read the server info over a separate connection first, before any secret is sent. This also detects a
      // frozen broker. If the `nats` package tried to connect to such a broker, it would leak the socket.
      const { name, cluster, isHandshakeFirst } = await fetchBrokerInfo(
        broker.url,
        SERVER_INFO_TIMEOUT_MS,
        accessOptions.tls,
      );
      const currentInfo = brokerChoice.current.serverInfo();
      if (needsDifferentBroker && name === currentInfo?.server_name) throw new Error("it is the same broker");
      if (broker.withdrawnAt < Infinity && cluster !== currentInfo?.cluster)
        throw new Error("the address belongs to another cluster now");
      const connection = await dial({ ...broker, isHandshakeFirst });
      if (options.credentials === undefined || connection.isPrivate() || !brokerChoice.current.isPrivate())
        return connection;
      await connection.transport[Symbol.asyncDispose]();
      throw new Error("others could hear a password there");
    },
  };
  const brokerChoice: BrokerChoice<DialedConnection> = new BrokerChoice(await dial(), brokerDialer, clock);
  brokerChoice.transport.onStatus((status) => {
    if (status !== "connected") return;
    denials.loginError = undefined;
    knownBrokers.update(brokerChoice.current.addresses());
  });
  return {
    transport: brokerChoice.transport,
    choice: brokerChoice,
    inboxPrefix,
    inboxPrefixForCluster,
    denials,
    secrecy: () => brokerChoice.current.secrecy(),
    brokerCluster: () => natsClusterName(brokerChoice.current.serverInfo()),
  };
}

/**
 * Splits a list of broker addresses at commas, as the command line does. A text with exactly one `@` is a
 * single address with a login, whose password may contain commas.
 */
function splitAddresses(servers: string): string[] {
  return servers.split("@").length === 2 ? [servers] : servers.split(",").map((address) => address.trim());
}

/**
 * The space that is reserved for a message's headers, which count towards the broker's limit on the message
 * size.
 */
const HEADER_BYTES_MAX = 4096;

/** Uses a connection of the application. Disposing of the transport leaves it open. */
function shareConnection(
  options: SharedConnectionOptions & InboxOptions,
  { clock }: { readonly clock: Clock },
): OpenConnection {
  const { connection } = options;
  const denials = new BrokerDenials(options.onDenied);
  const { options: connectionOptions } = connection as {
    readonly options?: { readonly inboxPrefix?: string };
  };
  const configuredPrefix = options.inboxPrefix ?? connectionOptions?.inboxPrefix ?? ANONYMOUS_INBOX;
  const hasOwnInbox = configuredPrefix.split(".", 1)[0] !== ANONYMOUS_INBOX;
  const inboxPrefixForCluster = (cluster: string | undefined): string =>
    userInboxPrefix(cluster, hasOwnInbox ? undefined : anonymousUser(options), configuredPrefix);
  const inboxPrefix = inboxPrefixForCluster(options.cluster);
  const link = new ApplicationLink(
    { inboxPrefix, onDenied: denials.handleDenial, onError: denials.handleBrokerError },
    { connection },
  );
  const payloadBytesMax = (connection.info?.max_payload ?? Infinity) - HEADER_BYTES_MAX;
  const fragmentBytes = Math.max(1, Math.min(DEFAULT_FRAGMENT_BYTES, payloadBytesMax));
  const transport = new TransportCore(
    { fragmentBytes },
    { link, clock, scheduler: { post: queueMicrotask } },
  );
  return {
    transport,
    inboxPrefix,
    inboxPrefixForCluster,
    denials,
    secrecy: () => privacyError(connection.info, hasOwnInbox),
    brokerCluster: () => natsClusterName(connection.info),
  };
}

/**
 * Defaults the option `name` to the name of the application's connection. Both NATS packages keep that name
 * in the connection's `options`.
 */
export function withDefaultName<Options extends { readonly name?: string | undefined }>(
  options: Options,
): Options {
  const { connection } = options as {
    readonly connection?: { readonly options?: { readonly name?: string } };
  };
  const name = connection?.options?.name;
  return options.name !== undefined || name === undefined ? options : { ...options, name };
}
