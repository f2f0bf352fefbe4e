import { SERVICE_NAME, type ClusterName } from "@quorate/protocol";
import { brokerPermissions, Subjects } from "@quorate/wire";
import { quoted } from "./broker-config";

/** Another account of the brokers, whose users are applications of the cluster. */
export interface ImportingAccount {
  readonly name: string;
  /** The tokens of its users' inboxes. */
  readonly logins: readonly string[];
  /** The prefixes of the keys whose changes it may hear. Default: all that are published. */
  readonly hears?: readonly Uint8Array[] | undefined;
}

/** Messages on `subject` go from one account to another. */
export interface AccountStream {
  readonly from: string;
  readonly to: string;
  readonly subject: string;
}

export interface ClusterAccount {
  readonly cluster: ClusterName;
  readonly name: string;
  /** The tokens of the inboxes of its gateways and fan-outs. */
  readonly servers: readonly string[];
}

/**
 * Returns what must pass between the accounts. Requests are streams too, and not services: the broker then keeps their reply subjects, so
 * a response may have several parts and take any time. No subject may match one of the other direction, or the broker finds a cycle.
 */
export function accountStreams(own: ClusterAccount, other: ImportingAccount): AccountStream[] {
  const subjects = new Subjects(own.cluster);
  const rights = other.logins.map((user) =>
    brokerPermissions(own.cluster, { roles: ["client"], user, hears: other.hears }),
  );
  const requests = rights
    .flatMap(({ publish }) => publish)
    .filter((subject) => !subject.startsWith("$SRV.") && !subject.startsWith(subjects.inbox("")));
  const sent = [
    ...requests,
    ...own.servers.map((login) => `${subjects.inbox(login)}.*.s.*`),
    `$SRV.*.${SERVICE_NAME.gateway}`,
  ];
  const heard = rights.flatMap(({ subscribe }) => subscribe.map(({ subject }) => subject));
  return [
    ...[...new Set(sent)].map((subject) => ({ from: other.name, to: own.name, subject })),
    ...[...new Set(heard)].map((subject) => ({ from: own.name, to: other.name, subject })),
  ];
}

/** Returns the exports and imports of one account, for its block in the configuration of nats-server. */
export function streamsText(account: string, streams: readonly AccountStream[]): string {
  const sent = Map.groupBy(
    streams.filter(({ from }) => from === account),
    ({ subject }) => subject,
  );
  return [
    "exports: [",
    ...[...sent].map(
      ([subject, all]) =>
        `  { stream: ${quoted(subject)}, accounts: [${all.map(({ to }) => quoted(to)).join(", ")}] }`,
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
