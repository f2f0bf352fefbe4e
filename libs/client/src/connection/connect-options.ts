import { parseClusterName } from "@quorate/protocol";
import {
  adviceFor,
  BOOLEAN,
  callback,
  CallDeclaration,
  LIMIT,
  option,
  POSITIVE_MILLISECONDS,
  required,
  STRING,
  type OptionsOf,
} from "../calls/options";
import { invalidArgument } from "../errors";
import type { CredentialsSource } from "../login/login";
import { describeValue } from "../values/bytes";
import type { NatsConnectionLike } from "./nats-connection";
import { isRecord } from "../values/record";

const FILE_PATH_OPTION = option<string>(
  "the path of a file, and not empty",
  (value) => typeof value === "string" && value !== "",
);

export const CLIENT_OPTIONS = {
  /**
   * The name of your application, which should be the same in all its instances. The web UI, `quorate top`,
   * metrics, the audit log and the broker show it. Default: the name of the NATS connection in the option
   * `connection`, if you give one.
   */
  name: STRING,
  /** The default timeout of a call in milliseconds. Default: 5000. */
  timeoutMs: POSITIVE_MILLISECONDS,
  /**
   * The maximum number of pending calls. Further calls are rejected with RESOURCE_EXHAUSTED. Default: 65,536.
   */
  pendingCallsMax: LIMIT,
  /**
   * A function that returns the W3C trace context of the code that makes a call. The cluster traces the call
   * only if this context is sampled. Default: the client uses the application's OpenTelemetry, and makes
   * spans with it.
   */
  traceparent: callback<() => string | undefined>(),
  /**
   * Whether the client's tracing spans record the first key of each call, and the job ids that the
   * application chose. Default: false.
   */
  traceKeys: BOOLEAN,
  /**
   * Puts the error message of a failed job into its span. A message may quote the payload. Default: false.
   */
  traceErrors: BOOLEAN,
  /**
   * The user of this client, for clusters with authentication: `{ user, password }`, or `{ token }`. A
   * function is called at each login, so that it can return a new password or token while the client runs.
   */
  credentials: option<CredentialsSource>(
    "{ user, password } or { token }, or a function that returns one of them",
    (value) => typeof value === "function" || isRecord(value),
  ),
};
export type ClientOptions = {
  /** The cluster's name. */
  readonly cluster: string;
} & OptionsOf<typeof CLIENT_OPTIONS>;

export const CLUSTER_OPTIONS = {
  /** The cluster's name. Default: the only cluster on the broker, which must be running. */
  cluster: STRING,
  /**
   * What to do if only other clusters respond on the broker. If true, `connect` fails. If false, `connect`
   * doesn't check. By default `connect` succeeds, and the errors of failing calls list the other clusters.
   */
  checkCluster: BOOLEAN,
};
/** The options that select one of the clusters on the broker. */
export type ClusterOptions = OptionsOf<typeof CLUSTER_OPTIONS>;

export const TLS_OPTIONS = {
  /** The CA that signs the brokers' certificates. Default: the CAs that Node trusts. */
  trustedCaFile: FILE_PATH_OPTION,
  /** The client's certificate, for brokers that require one. */
  certFile: FILE_PATH_OPTION,
  /** The private key of the client's certificate. */
  keyFile: FILE_PATH_OPTION,
};
/** PEM files for brokers with TLS. */
export type TlsOptions = OptionsOf<typeof TLS_OPTIONS>;

export const BROKER_OPTIONS = {
  /**
   * The brokers' addresses: `nats://127.0.0.1:4222`, or `nats://user:password@127.0.0.1:4222`. Give several
   * addresses as an array, or separated by commas.
   */
  servers: required(option<string | readonly string[]>("the brokers' addresses", isAddressList)),
  /** The name of the application's service. The name also appears in the broker's monitoring. */
  name: STRING,
  /**
   * A file with the client's credentials: the seed of an nkey, USER:PASSWORD, or a creds file of `nsc`. It is
   * read for each login.
   */
  credentialsFile: FILE_PATH_OPTION,
  /** The TLS settings. If this option is given, even as `{}`, the client connects only with TLS. */
  tls: option<TlsOptions>("an object, such as { trustedCaFile }", isRecord),
  /** Called when the broker denies this client permission to use a subject. Must not throw. */
  onDenied: callback<(subject: string) => void>(),
};
/** How to reach and log in to the brokers. */
export type BrokerOptions = OptionsOf<typeof BROKER_OPTIONS>;

export const SHARED_CONNECTION_OPTIONS = {
  /** A connection of the package `nats` or `@nats-io/transport-node`. The client never closes it. */
  connection: required(
    option<NatsConnectionLike>(
      "a NATS connection: await connect(…) of the package @nats-io/transport-node or nats",
      isConnection,
    ),
  ),
  /**
   * The prefix of the subjects on which the broker lets the connection receive responses. Default: the
   * connection's own `inboxPrefix`, or `_INBOX`.
   */
  inboxPrefix: STRING,
  /** Called when the broker denies this client permission to use a subject. Must not throw. */
  onDenied: callback<(subject: string) => void>(),
};
/** How to use a connection that the application has already. */
export type SharedConnectionOptions = OptionsOf<typeof SHARED_CONNECTION_OPTIONS>;

export type ConnectOptions = OptionsOf<typeof CLIENT_OPTIONS> & ClusterOptions & BrokerOptions;
export type SharedConnectOptions = OptionsOf<typeof CLIENT_OPTIONS> &
  ClusterOptions &
  SharedConnectionOptions;

const UNKNOWN_OPTION_ADVICE = {
  ...adviceFor(
    ["user", "username", "password", "pass", "auth"],
    "A user of the cluster is credentials: { user, password }. A user of the broker goes into its address (nats://USER:PASSWORD@HOST), or credentialsFile.",
  ),
  ...adviceFor(["tls", "credentialsFile"], "It belongs into the options of your own connection."),
  token:
    "A token of the cluster is credentials: { token }. For one of the broker, give a connection of your own.",
  authenticator: "Give credentialsFile, or a connection of your own.",
  namespace: "Call client.namespace(prefix).",
  inboxPrefix: "It is for a connection of your own. With servers, the client chooses its inbox.",
  servers: "Give either servers or connection, and not both.",
  nc: 'Give "connection" in place of "servers".',
};
const CONNECT_CALL = new CallDeclaration(
  "connect",
  { ...BROKER_OPTIONS, ...CLUSTER_OPTIONS, ...CLIENT_OPTIONS },
  UNKNOWN_OPTION_ADVICE,
);
const SHARED_CONNECT_CALL = new CallDeclaration(
  "connect with a connection",
  { ...SHARED_CONNECTION_OPTIONS, ...CLUSTER_OPTIONS, ...CLIENT_OPTIONS },
  UNKNOWN_OPTION_ADVICE,
);
const TLS_DECLARATION = new CallDeclaration("tls", TLS_OPTIONS);

/**
 * Validates the options of `connect`.
 *
 * @throws {QuorateError} INVALID_ARGUMENT
 * @throws {ClusterNameError}
 */
export function checkConnectOptions(options: ConnectOptions | SharedConnectOptions): void {
  if (!isRecord(options as unknown))
    throw invalidArgument(
      `connect needs options, such as { servers: "nats://127.0.0.1:4222" }, not ${describeValue(options)}`,
    );
  if (isConnection(options))
    throw invalidArgument("Give a NATS connection as an option: connect({ connection })");
  if ((options as Partial<SharedConnectOptions>).connection === undefined) {
    const { tls } = CONNECT_CALL.check(options as ConnectOptions);
    if (tls !== undefined) TLS_DECLARATION.check(tls);
  } else {
    const { connection } = SHARED_CONNECT_CALL.check(options as SharedConnectOptions);
    if (connection.isClosed() || connection.isDraining?.() === true)
      throw invalidArgument("The option connection is a closed connection");
  }
  if (options.cluster !== undefined) parseClusterName(options.cluster);
}

function isConnection(value: unknown): boolean {
  return typeof (value as Partial<NatsConnectionLike> | null)?.subscribe === "function";
}

function isAddressList(servers: unknown): boolean {
  const addresses: unknown[] = Array.isArray(servers) ? servers : [servers];
  return addresses.length > 0 && addresses.every(STRING.accepts);
}
