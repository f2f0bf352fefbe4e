import { SERVICE_NAME, type ClusterName } from "@quorate/protocol";
import { brokerPermissions, Subjects } from "@quorate/wire";
import { quoted } from "./broker-config";

/** A NATS account other than the cluster's own account. Its users are applications that use the cluster. */
export interface ImportingAccount {
  readonly name: string;
  /** For each user of the account, the subject token that identifies the user's inboxes. */
  readonly inboxTokens: readonly string[];
  /**
   * The key prefixes whose change events the account may subscribe to. Default: all events that are
   * published.
   */
  readonly eventPrefixes?: readonly Uint8Array[] | undefined;
}

/** A NATS stream export with its import: messages on `subject` go from one account to another. */
export interface AccountStream {
  /** The name of the exporting account. */
  readonly from: string;
  /** The name of the importing account. */
  readonly to: string;
  readonly subject: string;
}

/** The NATS account in which the cluster's own services run. */
export interface ClusterAccount {
  readonly cluster: ClusterName;
  readonly name: string;
  /** The subject tokens that identify the inboxes of the cluster's gateways and watch fan-outs. */
  readonly serverInboxTokens: readonly string[];
}

/**
 * Returns the subjects that must be exported between the cluster's NATS account and an application account.
 * Requests use NATS stream exports too, not service exports. With a stream export the broker keeps a
 * request's reply subject, so a response may have several parts and take any time. The subjects of the two
 * directions must not overlap, or the broker reports an import cycle.
 */
export function accountStreams(
  clusterAccount: ClusterAccount,
  applicationAccount: ImportingAccount,
): AccountStream[] {
  const subjects = new Subjects(clusterAccount.cluster);
  const permissions = applicationAccount.inboxTokens.map((user) =>
    brokerPermissions(clusterAccount.cluster, {
      roles: ["client"],
      user,
      eventPrefixes: applicationAccount.eventPrefixes,
    }),
  );
  const requestSubjects = permissions
    .flatMap(({ publish }) => publish)
    .filter((subject) => !subject.startsWith("$SRV.") && !subject.startsWith(subjects.inbox("")));
  const subjectsToCluster = [
    ...requestSubjects,
    ...clusterAccount.serverInboxTokens.map((inboxToken) => `${subjects.inbox(inboxToken)}.*.s.*`),
    `$SRV.*.${SERVICE_NAME.gateway}`,
  ];
  const subjectsFromCluster = permissions.flatMap(({ subscribe }) => subscribe.map(({ subject }) => subject));
  return [
    ...[...new Set(subjectsToCluster)].map((subject) => ({
      from: applicationAccount.name,
      to: clusterAccount.name,
      subject,
    })),
    ...[...new Set(subjectsFromCluster)].map((subject) => ({
      from: clusterAccount.name,
      to: applicationAccount.name,
      subject,
    })),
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
