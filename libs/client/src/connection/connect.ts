import { messageOf, type Clock } from "@quorate/base";
import {
  ANONYMOUS_INBOX,
  ANONYMOUS_USER,
  parseClusterName,
  PRIVATE_BROKER_SUFFIX,
  PublicSubjects,
} from "@quorate/protocol";
import { DEFAULT_FRAGMENT_BYTES, InstanceChoice, TransportCore, type Transport } from "@quorate/transport";
import { askBroker, brokerAccess, NatsTransport, type BrokerAddress } from "@quorate/transport-nats";
import { BrokerChoice, type BrokerConnection } from "../policy/broker-choice";
import type { LeaderSearch } from "../policy/call-policy";
import { warnOnce } from "../warnings";
import { ApplicationLink } from "./application-link";
import { privacyError, type BrokerGreeting, type PrivacyCheck } from "./broker-privacy";
import { Denials } from "./denials";
import { KnownBrokers } from "./known-brokers";
import type { BrokerOptions, ClusterOptions, SharedConnectionOptions } from "./connect-options";

/** The options of the client that decide its inbox. */
interface InboxOptions extends ClusterOptions {
  readonly credentials?: unknown;
}

export type AnyConnectOptions = InboxOptions & (BrokerOptions | SharedConnectionOptions);

/** An open transport, and the prefix of the subjects on which the broker lets it receive. */
export interface Connected {
  readonly transport: Transport;
  readonly inboxPrefix: string;
  readonly secrecy: PrivacyCheck;
  readonly denials: Denials;
  /** `undefined`: the connection is the application's. */
  readonly choice?: LeaderSearch;
  /** Returns the prefix that this client would have in a cluster, or without knowing one. */
  readonly inboxPrefixIn: (cluster: string | undefined) => string;
  /** Returns the name that the brokers give their own cluster, if a cluster of Quorate could have it. */
  readonly brokerCluster: () => string | undefined;
}

/** Other brokers of the cluster may let everybody hear `_INBOX`. So the responses to a user go elsewhere. */
function inboxOf(cluster: string | undefined, user: string | undefined, usual: string): string {
  return cluster === undefined || user === undefined
    ? usual
    : new PublicSubjects(parseClusterName(cluster)).inbox(user);
}

function anonymousUser({ credentials }: InboxOptions): string | undefined {
  return credentials === undefined ? undefined : ANONYMOUS_USER;
}

function clusterOf(broker: BrokerGreeting | undefined): string | undefined {
  return /^[\w-]{1,64}$/.exec(broker?.cluster ?? "")?.[0];
}

/** Connects to a broker, or uses the application's connection. */
export async function openConnection(options: AnyConnectOptions, clock: Clock): Promise<Connected> {
  return isShared(options) ? shareConnection(options, { clock }) : connectToBroker(options, { clock });
}

function isShared(options: AnyConnectOptions): options is SharedConnectionOptions & InboxOptions {
  return "connection" in options && options.connection !== undefined;
}

interface GreetedConnection extends BrokerConnection {
  readonly checks: InstanceChoice;
  readonly greeting: () => BrokerGreeting | undefined;
  readonly addresses: () => readonly BrokerAddress[];
  readonly secrecy: PrivacyCheck;
}

const GREETING_MS = 2000;

/** Connects to one of the brokers. */
async function connectToBroker(
  options: BrokerOptions & InboxOptions,
  { clock }: { readonly clock: Clock },
): Promise<Connected> {
  const { servers, tls, credentialsFile } = options;
  const denials = new Denials(options.onDenied);
  const { login, ...access } = brokerAccess({
    natsUrl: typeof servers === "string" ? addressesIn(servers) : servers,
    brokerCredentials: credentialsFile,
    needsTls: tls !== undefined,
    brokerTrustedCaFile: tls?.trustedCaFile,
    brokerCertFile: tls?.certFile,
    brokerKeyFile: tls?.keyFile,
  });
  const inboxPrefixIn = (cluster: string | undefined): string =>
    inboxOf(cluster, login ?? anonymousUser(options), ANONYMOUS_INBOX);
  let inboxPrefix = inboxPrefixIn(options.cluster);
  // A member's broker has the name of its cluster. It would refuse the usual inbox to a user with a login, and log that.
  const inboxPrefixAt = (broker: BrokerGreeting | undefined): string => {
    if (broker?.server_name?.endsWith(PRIVATE_BROKER_SUFFIX) === true)
      inboxPrefix = inboxPrefixIn(clusterOf(broker));
    return inboxPrefix;
  };
  const guessesInbox = options.cluster === undefined && login !== undefined;
  const known = new KnownBrokers(clock);
  const dial = async (first?: BrokerAddress): Promise<GreetedConnection> => {
    let greeting: BrokerGreeting | undefined;
    let addresses: readonly BrokerAddress[] = [];
    let connection: GreetedConnection | undefined = undefined;
    const isCurrent = (): boolean =>
      connection === undefined ? first === undefined : connection === choice.current;
    const transport = await NatsTransport.connect(
      {
        ...access,
        first,
        inboxPrefix,
        inboxPrefixAt: guessesInbox && first === undefined ? inboxPrefixAt : undefined,
        name: options.name ?? "quorate-client",
        onAddresses: (announced) => {
          addresses = announced;
          if (isCurrent()) known.update(addresses);
        },
        onSilent: () => choice.silent(connection!),
        onBroker: (info) => (greeting = info),
        onNotice: (notice) => {
          if (notice.kind === "permission-denied") {
            const isOfCheck = connection?.checks.handleDenial(notice.subject) === true;
            if (!isOfCheck && isCurrent()) denials.notice(notice.subject);
          }
          if (!isCurrent()) return;
          if (notice.kind === "broker-error") denials.noticeError(notice.error);
          if (notice.kind === "not-publishable") denials.noticeError(messageOf(notice.error));
          if (notice.kind !== "login-failed") return;
          denials.whyLoginFails = `cannot log in to the broker: ${notice.reason}`;
          warnOnce("QUORATE_LOGIN_FAILED", `The client ${denials.whyLoginFails}. It keeps trying.`);
        },
      },
      { clock },
    );
    const secrecy = (): ReturnType<PrivacyCheck> => privacyError(greeting, login !== undefined);
    return (connection = {
      transport,
      checks: new InstanceChoice({}, transport, clock),
      secrecy,
      isPrivate: () => secrecy() === undefined,
      greeting: () => greeting,
      addresses: () => addresses,
    });
  };
  const brokers = {
    addresses: (): string[] => known.inOrder(choice.current.transport.broker?.()?.address),
    dial: async (address: string, isOtherWanted: boolean): Promise<GreetedConnection> => {
      const broker = known.get(address)!;
      // The greeting is read apart, before a secret is sent. And `nats` would leave its socket open at a broker that is paused.
      const { name, cluster, isHandshakeFirst } = await askBroker(broker.url, GREETING_MS, access.tls);
      const present = choice.current.greeting();
      if (isOtherWanted && name === present?.server_name) throw new Error("it is the same broker");
      if (broker.withdrawnAt < Infinity && cluster !== present?.cluster)
        throw new Error("the address belongs to another cluster now");
      const connection = await dial({ ...broker, isHandshakeFirst });
      if (options.credentials === undefined || connection.isPrivate() || !choice.current.isPrivate())
        return connection;
      await connection.transport[Symbol.asyncDispose]();
      throw new Error("others could hear a password there");
    },
  };
  const choice: BrokerChoice<GreetedConnection> = new BrokerChoice(await dial(), brokers, clock);
  choice.transport.onStatus((status) => {
    if (status !== "connected") return;
    denials.whyLoginFails = undefined;
    known.update(choice.current.addresses());
  });
  return {
    transport: choice.transport,
    choice,
    inboxPrefix,
    inboxPrefixIn,
    denials,
    secrecy: () => choice.current.secrecy(),
    brokerCluster: () => clusterOf(choice.current.greeting()),
  };
}

/** Splits at commas, as the command line does. In one address with a login, a comma is a part of the password. */
function addressesIn(servers: string): string[] {
  return servers.split("@").length === 2 ? [servers] : servers.split(",").map((address) => address.trim());
}

/** The headers of a message count towards the broker's limit. */
const HEADER_BYTES_MAX = 4096;

/** Uses a connection of the application. Disposing of the transport leaves it open. */
function shareConnection(
  options: SharedConnectionOptions & InboxOptions,
  { clock }: { readonly clock: Clock },
): Connected {
  const { connection } = options;
  const denials = new Denials(options.onDenied);
  const { options: own } = connection as { readonly options?: { readonly inboxPrefix?: string } };
  const given = options.inboxPrefix ?? own?.inboxPrefix ?? ANONYMOUS_INBOX;
  const hasOwnInbox = given.split(".", 1)[0] !== ANONYMOUS_INBOX;
  const inboxPrefixIn = (cluster: string | undefined): string =>
    inboxOf(cluster, hasOwnInbox ? undefined : anonymousUser(options), given);
  const inboxPrefix = inboxPrefixIn(options.cluster);
  const link = new ApplicationLink(
    { inboxPrefix, onDenied: denials.notice, onError: denials.noticeError },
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
    inboxPrefixIn,
    denials,
    secrecy: () => privacyError(connection.info, hasOwnInbox),
    brokerCluster: () => clusterOf(connection.info),
  };
}

/** Gives options without a name that of the application's connection. Both NATS packages keep it in `options`. */
export function withName<Options extends { readonly name?: string | undefined }>(options: Options): Options {
  const { connection } = options as {
    readonly connection?: { readonly options?: { readonly name?: string } };
  };
  const name = connection?.options?.name;
  return options.name !== undefined || name === undefined ? options : { ...options, name };
}
