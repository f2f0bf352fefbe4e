import { parseClusterName } from "@quorate/protocol";
import { checkNames } from "../calls/options";
import { invalidArgument } from "../errors";
import { described } from "../values/bytes";
import type { NatsConnectionLike } from "./nats-connection";

/** The type of each option that is the same for both kinds of connections. */
const TYPES = {
  cluster: "string",
  checkCluster: "boolean",
  name: "string",
  timeoutMs: "number",
  pendingCallsMax: "number",
  traceparent: "function",
  traceKeys: "boolean",
  onDenied: "function",
} as const;
const BOTH = [...Object.keys(TYPES), "credentials"];
const OWN = ["servers", "credentialsFile", "tls", ...BOTH];
const SHARED = ["connection", "inboxPrefix", ...BOTH];
const TLS = ["trustedCaFile", "certFile", "keyFile"];

const USER_ADVICE =
  "A user of the cluster is credentials: { user, password }. A user of the broker goes into its address (nats://USER:PASSWORD@HOST), or credentialsFile.";
const OF_CONNECTION = "It belongs into the options of your own connection.";
const ADVICE = {
  user: USER_ADVICE,
  username: USER_ADVICE,
  password: USER_ADVICE,
  pass: USER_ADVICE,
  auth: USER_ADVICE,
  token:
    "A token of the cluster is credentials: { token }. For one of the broker, give a connection of your own.",
  authenticator: "Give credentialsFile, or a connection of your own.",
  creds: 'Did you mean "credentialsFile"?',
  namespace: "Call client.namespace(prefix).",
  inboxPrefix: "It is for a connection of your own. With servers, the client chooses its inbox.",
  tls: OF_CONNECTION,
  credentialsFile: OF_CONNECTION,
};

/**
 * Warns of options that `connect` doesn't have, and refuses those without what every client needs.
 *
 * @throws {QuorateError} INVALID_ARGUMENT
 * @throws {ClusterNameError}
 */
export function checkConnectOptions(options: object): void {
  if (typeof options !== "object" || options === null)
    throw invalidArgument(
      `connect needs options, such as { servers: "nats://127.0.0.1:4222" }, not ${described(options)}`,
    );
  const given = options as Readonly<Record<string, unknown>>;
  const { cluster, servers, connection, tls } = given;
  if (isConnection(options))
    throw invalidArgument("Give a NATS connection as an option: connect({ connection })");
  if (connection !== undefined && servers !== undefined)
    throw invalidArgument(
      "connect needs either servers, the brokers' addresses, or connection, and not both",
    );
  checkNames("connect", options, connection === undefined ? [...OWN, "connection"] : SHARED, ADVICE);
  if (tls !== undefined) checkNames("tls", tls as object, TLS);
  for (const [name, type] of Object.entries(TYPES)) {
    const value = given[name] ?? undefined;
    if (value !== undefined && (typeof value !== type || Number.isNaN(value)))
      throw invalidArgument(`The option ${name} must be a ${type}, not ${described(value)}`);
  }
  if (connection === undefined) checkServers(servers);
  else if (!isConnection(connection))
    throw invalidArgument(
      "The option connection must be a NATS connection: await connect(…) of the package @nats-io/transport-node or nats",
    );
  else if (connection.isClosed() || connection.isDraining?.() === true)
    throw invalidArgument("The option connection is a closed connection");
  if (cluster === null) throw invalidArgument("The option cluster must be a string, not null");
  if (cluster !== undefined) parseClusterName(cluster as string);
}

function isConnection(value: unknown): value is NatsConnectionLike {
  return typeof (value as Partial<NatsConnectionLike> | null)?.subscribe === "function";
}

function checkServers(servers: unknown): void {
  const addresses: unknown[] = Array.isArray(servers) ? servers : [servers];
  if (addresses.length > 0 && addresses.every((address) => typeof address === "string")) return;
  throw invalidArgument(
    `connect needs either servers, the brokers' addresses, or connection. The option servers is ${described(servers)}`,
  );
}
