import { SERVICE_NAME, type ClusterName } from "@quorate/protocol";
import { brokerPermissions, Subjects } from "@quorate/wire";
import { quoted } from "./broker-config";

/** Another account of the brokers, whose users are applications of the cluster. */
export interface ImportingAccount {
  readonly name: string;
  /** For each of its users, the subject token that identifies the user's inboxes. */
  readonly inboxTokens: readonly string[];
  /**
   * The key prefixes whose change events the account may subscribe to. Default: all events that are
   * published.
   */
  readonly eventPrefixes?: readonly Uint8Array[] | undefined;
}

/** A NATS stream export with its import: messages on `subject` go from one account to another. */
export interface AccountStream {
  readonly from: string;
  readonly to: string;
  readonly subject: string;
}

/** The NATS account in which the cluster's own services run. */
export interface ClusterAccount {
  readonly cluster: ClusterName;
  readonly name: string;
  /** The subject tokens that identify the inboxes of its gateways and fan-outs. */
  readonly serverInboxTokens: readonly string[];
}

/**
 * Returns the subjects that must be exported between the two accounts. Requests are exported as streams too,
 * not as services. The broker then keeps their reply subjects, so a response may have several parts and take
 * any time. No subject may match one of the other direction, or the broker finds an import cycle.
 */
export function accountStreams(own: ClusterAccount, other: ImportingAccount): AccountStream[] {
  const subjects = new Subjects(own.cluster);
  const permissions = other.inboxTokens.map((user) =>
    brokerPermissions(own.cluster, { roles: ["client"], user, eventPrefixes: other.eventPrefixes }),
  );
  const requests = permissions
    .flatMap(({ publish }) => publish)
    .filter((subject) => !subject.startsWith("$SRV.") && !subject.startsWith(subjects.inbox("")));
  const toCluster = [
    ...requests,
    ...own.serverInboxTokens.map((login) => `${subjects.inbox(login)}.*.s.*`),
    `$SRV.*.${SERVICE_NAME.gateway}`,
  ];
  const fromCluster = permissions.flatMap(({ subscribe }) => subscribe.map(({ subject }) => subject));
  return [
    ...[...new Set(toCluster)].map((subject) => ({ from: other.name, to: own.name, subject })),
    ...[...new Set(fromCluster)].map((subject) => ({ from: own.name, to: other.name, subject })),
  ];
}

/** Returns the exports and imports of one account, for its block in the configuration of nats-server. */
export function formatExportsAndImports(account: string, streams: readonly AccountStream[]): string {
  const exportsBySubject = Map.groupBy(
    streams.filter(({ from }) => from === account),
    ({ subject }) => subject,
  );
  return [
    "exports: [",
    ...[...exportsBySubject].map(
      ([subject, subjectStreams]) =>
        `  { stream: ${quoted(subject)}, accounts: [${subjectStreams.map(({ to }) => quoted(to)).join(", ")}] }`,
    ),
    "]",
    "imports: [",
    ...streams
      .filter(({ to }) => to === account)
      .map(({ from, subject }) => `  { stream: { account: ${quoted(from)}, subject: ${quoted(subject)} } }`),
    "]",
    "",
  ].join("\n");
}
