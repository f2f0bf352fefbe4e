import {
  ANONYMOUS_INBOX,
  prefixEventsSubject,
  SERVICE_NAME,
  SERVICE_QUEUE,
  type ApiService,
  type ClusterName,
  natsSubjectOf,
  operationNames,
  OPERATIONS,
} from "@quorate/protocol";
import { isAllowedReplySubject, isServiceInbox, Subjects, type NodeOperation } from "./subjects";

/**
 * The role of a broker user. A process may have several: `quorate member` is a node, a gateway and a fan-out.
 */
export type BrokerRole = (typeof BROKER_ROLES)[number];

export const BROKER_ROLES = ["node", "gateway", "fanout", "client", "admin", "backup"] as const;

/** The user whose permissions are computed. */
export interface BrokerUser {
  readonly roles: readonly BrokerRole[];
  /**
   * The subject token that identifies this user's inboxes. `undefined` for an anonymous user; all anonymous
   * users share {@link ANONYMOUS_INBOX}.
   */
  readonly user: string | undefined;
  /**
   * For the role "node" only: the member id, formatted as in subjects. `*` means any member. The wildcard is
   * for a process with its own broker, where members need no separate broker users.
   */
  readonly member?: string;
  /**
   * For applications only: the key prefixes whose change events the user may subscribe to. Default: all
   * events that are published.
   */
  readonly eventPrefixes?: readonly Uint8Array[] | undefined;
}

/** The subjects (with wildcards) that a user may publish and subscribe to. All others are denied. */
export interface BrokerPermissions {
  readonly publish: readonly string[];
  readonly subscribe: readonly SubscribePermission[];
}

export interface SubscribePermission {
  readonly subject: string;
  readonly queue: QueueRule;
}

/** The queue groups that a subscription may use: none, only the named group, or any. */
export type QueueRule = "none" | { readonly group: string } | "any";

interface SubjectContext {
  /** Prefix of internal subjects, which only services use. */
  readonly internal: string;
  /** Prefix of public subjects, which applications use too. */
  readonly api: string;
  /** The user's own member id, or `*` for any member. */
  readonly self: string;
  /** The subject token that identifies the user's inboxes, or `undefined` for an anonymous user. */
  readonly user: string | undefined;
  /** The event subjects that an application may subscribe to. */
  readonly events: readonly string[];
}

interface PermissionGrant {
  readonly roles: readonly BrokerRole[];
  readonly subject: string;
  /** The allowed queue groups of a subscription. `undefined` makes this a permission to publish. */
  readonly queue: QueueRule | undefined;
}

/**
 * The pattern of the reply subjects of requests that arrive from another NATS account through a service
 * import. The broker rewrites the reply subjects of such requests to this form.
 */
const IMPORTED_REPLY_SUBJECTS = "_R_.>";

/** The roles of the services that send requests to raft nodes on behalf of clients. */
const GATEWAY_AND_FANOUT_ROLES = ["gateway", "fanout"] as const;
/** The roles that use the public API. {@link API_ACCESS_BY_SERVICE} says which methods each role may call. */
const APPLICATION_ROLES = ["client", "admin"] as const;

/**
 * For each operation of a raft node, the roles that may request it. The roles `admin` and `backup` send
 * requests to individual members.
 */
const SENDER_ROLES_BY_NODE_OPERATION: Readonly<Record<NodeOperation, readonly BrokerRole[]>> = {
  propose: ["gateway"],
  read: ["gateway"],
  lease: ["gateway"],
  /**
   * Nodes may send this request, because a follower's readiness check asks the leader for its commit index.
   */
  status: ["gateway", "node", "admin", "backup"],
  /**
   * Nodes use this operation to compare their hashes. A backup agent uses it to record the hash of the member
   * that it backs up.
   */
  maintenance: ["gateway", "node", "backup"],
  /** Nodes ask the leader to record their names and URLs. */
  membership: ["gateway", "node"],
  feed: ["fanout"],
  history: ["fanout"],
  /** The election of the one fan-out that publishes change events. */
  seat: ["fanout"],
  /** Gateways use the backup operation to produce etcd snapshots. */
  backup: ["gateway", "backup"],
};

/**
 * For each service of the public API: the methods that the role `client` may call, and the role that serves
 * the service. Operators (`admin`) may call every method. Clients may call all methods of some services. In
 * other services, they may call only the methods that `OPERATIONS` marks as `isForClients`.
 */
const API_ACCESS_BY_SERVICE: Readonly<
  Record<ApiService, { readonly client: readonly string[]; readonly servedBy: ServingRole }>
> = {
  kv: { client: ["*"], servedBy: "gateway" },
  lease: { client: ["*"], servedBy: "gateway" },
  auth: { client: ["*"], servedBy: "gateway" },
  lock: { client: ["*"], servedBy: "gateway" },
  election: { client: ["*"], servedBy: "gateway" },
  cluster: { client: methodsForClients("cluster"), servedBy: "gateway" },
  maintenance: { client: methodsForClients("maintenance"), servedBy: "gateway" },
  watch: { client: ["create"], servedBy: "fanout" },
  backup: { client: [], servedBy: "backup" },
};

function methodsForClients(service: ApiService): string[] {
  return operationNames().flatMap((name) => {
    const [serviceOfOperation, method = ""] = natsSubjectOf(name)?.split(".") ?? [];
    return serviceOfOperation === service && OPERATIONS[name].isForClients ? [method] : [];
  });
}

type ServingRole = keyof typeof SERVICE_QUEUE;

/**
 * The permissions for each subject, keyed by the method or field of {@link Subjects} that builds the subject.
 * A new subject needs a row here, or this table fails to compile. Unit tests compare the rows with the actual
 * subjects.
 */
const GRANTS_BY_SUBJECT: {
  readonly [Method in keyof Subjects]: (context: SubjectContext) => readonly PermissionGrant[];
} = {
  raft: ({ internal, self }) => [publish(["node"], `${internal}.raft.${self}.*`)],
  raftFromAny: ({ internal, self }) => [subscribe(["node"], `${internal}.raft.*.${self}`)],
  snapshot: ({ internal, self }) => [publish(["node"], `${internal}.snap.${self}.*`)],
  snapshotFromAny: ({ internal, self }) => [subscribe(["node"], `${internal}.snap.*.${self}`)],
  claim: ({ internal, self }) => [
    publish(["node"], `${internal}.claim.${self}`),
    subscribe(["node"], `${internal}.claim.${self}`),
  ],
  bootstrap: ({ internal, self }) => [
    publish(["node"], `${internal}.founding.*`),
    subscribe(["node"], `${internal}.founding.${self}`),
  ],
  // On this subject, an empty message asks who the leader is, and other messages announce the leader. The
  // broker can't tell the two apart, so any role that may ask could also announce a wrong leader. A wrong
  // announcement costs a retry, but can't cause a wrong write.
  leader: ({ internal }) => [
    publish(["node", ...GATEWAY_AND_FANOUT_ROLES, "backup"], `${internal}.leader`),
    subscribe(["node", ...GATEWAY_AND_FANOUT_ROLES, "backup"], `${internal}.leader`),
  ],
  node: ({ internal, self }) =>
    entriesOf(SENDER_ROLES_BY_NODE_OPERATION).flatMap(([operation, senderRoles]) => [
      subscribe(["node"], `${internal}.node.${self}.${operation}`),
      publish(senderRoles, `${internal}.node.*.${operation}`),
    ]),
  feed: ({ internal, self }) => [
    publish(["node"], `${internal}.feed.${self}`),
    subscribe(["fanout"], `${internal}.feed.*`),
  ],
  watchOpen: ({ internal }) => [
    publish(["gateway"], `${internal}.watch.open`),
    subscribe(["fanout"], `${internal}.watch.open`, { group: SERVICE_QUEUE.fanout }),
  ],
  watchControl: ({ internal }) => [
    publish(["gateway"], `${internal}.watch.stream.*`),
    subscribe(["fanout"], `${internal}.watch.stream.*`),
  ],
  watchOpenAt: ({ internal }) => [
    publish(["gateway"], `${internal}.watch.stream.*`),
    subscribe(["fanout"], `${internal}.watch.stream.*`),
  ],
  watchDelivery: ({ internal }) => [
    publish(["fanout"], `${internal}.watch.to.*.*`),
    subscribe(["gateway"], `${internal}.watch.to.*.*`),
  ],
  watchStream: ({ api }) => [
    publish(APPLICATION_ROLES, `${api}.watch.stream.*`),
    subscribe(["fanout"], `${api}.watch.stream.*`),
  ],
  api: ({ api }) =>
    entriesOf(API_ACCESS_BY_SERVICE).flatMap(([service, { client, servedBy: servingRole }]) => [
      ...client.map((method) => publish(["client"], `${api}.${service}.${method}`)),
      publish(["admin"], `${api}.${service}.${servingRole === "fanout" ? "create" : "*"}`),
      subscribe([servingRole], `${api}.${service}.${servingRole === "fanout" ? "create" : "*"}`, {
        group: SERVICE_QUEUE[servingRole],
      }),
    ]),
  event: ({ api }) => [publish(["fanout"], `${api}.event.>`)],
  anyEvent: ({ events }) => events.map((subject) => subscribe(APPLICATION_ROLES, subject, "any")),
  agents: ({ internal }) => [
    publish(["backup"], `${internal}.agent.roll`),
    subscribe(["backup"], `${internal}.agent.roll`),
  ],
  tokenUses: ({ internal }) => [
    publish(GATEWAY_AND_FANOUT_ROLES, `${internal}.tokens`),
    subscribe(GATEWAY_AND_FANOUT_ROLES, `${internal}.tokens`),
  ],
  backupEvent: ({ api }) => [
    publish(["backup"], `${api}.backup.event.*`),
    subscribe(["admin"], `${api}.backup.event.*`, "any"),
  ],
  auditEntry: ({ api }) => [
    publish(["gateway"], `${api}.audit.entry`),
    subscribe(["admin"], `${api}.audit.entry`, "any"),
  ],
  auditSearch: ({ api }) => [
    publish(["admin"], `${api}.audit.search`),
    subscribe(["gateway"], `${api}.audit.search`),
  ],
  peerExtension: ({ internal, self }) => [
    publish(["node"], `${internal}.ext.peer.${self}.*.*`),
    subscribe(["node"], `${internal}.ext.peer.*.${self}.*`),
  ],
  nodeExtension: ({ internal, self }) => [
    publish(["node", ...GATEWAY_AND_FANOUT_ROLES, "backup"], `${internal}.ext.node.*.*`),
    subscribe(["node"], `${internal}.ext.node.${self}.*`),
  ],
  serviceExtension: ({ internal }) => [
    publish(["node", ...GATEWAY_AND_FANOUT_ROLES], `${internal}.ext.all.*`),
    subscribe(["node", ...GATEWAY_AND_FANOUT_ROLES], `${internal}.ext.all.*`),
  ],
  // The second-to-last token of an inbox subject tells what the inbox receives. `r` is for responses, and `i`
  // is for event feeds. `s` is for the remaining parts of a large request, which are sent after the receiver
  // has accepted the request.
  inbox: ({ api, user }) => [
    subscribe(
      [...GATEWAY_AND_FANOUT_ROLES, ...APPLICATION_ROLES, "backup"],
      `${user === undefined ? ANONYMOUS_INBOX : `${api}.inbox.${user}`}.>`,
      "any",
    ),
    publish(["node", ...GATEWAY_AND_FANOUT_ROLES, "backup"], `${api}.inbox.>`),
    publish([...GATEWAY_AND_FANOUT_ROLES, "backup"], `${ANONYMOUS_INBOX}.>`),
    publish([...GATEWAY_AND_FANOUT_ROLES, "backup"], IMPORTED_REPLY_SUBJECTS),
    publish(APPLICATION_ROLES, `${api}.inbox.*.*.s.*`),
  ],
  nodeInbox: ({ internal, user }) => [
    ...(user === undefined ? [] : [subscribe(["node"], `${internal}.inbox.${user}.>`)]),
    publish(["node"], `${internal}.inbox.>`),
    publish([...GATEWAY_AND_FANOUT_ROLES, "admin", "backup"], `${internal}.inbox.*.*.s.*`),
  ],
};

/** Subjects of the NATS service API, which the `nats` package subscribes to for each service. */
const SERVICE_DISCOVERY_GRANTS: readonly PermissionGrant[] = [
  ...entriesOf(SERVICE_NAME).flatMap(([role, name]) =>
    ["PING", "INFO", "STATS"].flatMap((verb) =>
      [verb, `${verb}.${name}`, `${verb}.${name}.*`].flatMap((suffix) => [
        subscribe([role], `$SRV.${suffix}`),
        publish(APPLICATION_ROLES, `$SRV.${suffix}`),
      ]),
    ),
  ),
];

/** All permissions that the user needs in this cluster, and no others. Sorted, without duplicates. */
export function brokerPermissions(cluster: ClusterName, brokerUser: BrokerUser): BrokerPermissions {
  const subjects = new Subjects(cluster);
  const context: SubjectContext = {
    internal: `q.${cluster}`,
    api: `quorate.${cluster}`,
    self: brokerUser.member ?? "*",
    user: brokerUser.user,
    events: brokerUser.eventPrefixes?.map((prefix) => prefixEventsSubject(subjects, prefix)!) ?? [
      subjects.anyEvent,
    ],
  };
  const userGrants = [
    ...Object.values(GRANTS_BY_SUBJECT).flatMap((grants) => grants(context)),
    ...SERVICE_DISCOVERY_GRANTS,
  ].filter(({ roles }) => roles.some((role) => brokerUser.roles.includes(role)));
  const publishSubjects = userGrants.flatMap(({ subject, queue }) => (queue === undefined ? [subject] : []));
  const subscribePermissionsBySubject = new Map(
    userGrants.flatMap(({ subject, queue }) =>
      queue === undefined ? [] : [[subject, { subject, queue }] as const],
    ),
  );
  return {
    publish: [...new Set(publishSubjects)].sort(),
    subscribe: [...subscribePermissionsBySubject.values()].sort((a, b) => (a.subject < b.subject ? -1 : 1)),
  };
}

/** Settings for the broker connection of this user, in addition to the broker's address. */
export interface BrokerUserOptions {
  readonly inboxPrefix: string;
  /** Returns whether a request that arrived on `subject` may be answered on the subject `reply`. */
  readonly acceptsReply: (reply: string, subject: string) => boolean;
  /**
   * The broker permissions that the process needs. `probes` are harmless subjects to which it publishes in
   * order to test them.
   */
  readonly needs: {
    readonly publish: readonly string[];
    readonly subscribe: readonly string[];
    readonly probes: readonly string[];
  };
}

/**
 * Matches the subjects whose names clients control: their inboxes, and event subjects, which contain keys.
 * These subjects don't count as required permissions, so the process doesn't exit if the broker denies a
 * publish to one of them. The permissions for inboxes are still tested by probe messages.
 */
const CLIENT_CHOSEN_SUBJECT_PATTERN = new RegExp(
  `^(?:${ANONYMOUS_INBOX}|_R_|(?:q|quorate)\\.[^.]+\\.(?:inbox|event))\\.`,
);

export function brokerUserOptions(cluster: ClusterName, brokerUser: BrokerUser): BrokerUserOptions {
  const { publish: publishSubjects, subscribe: subscribePermissions } = brokerPermissions(
    cluster,
    brokerUser,
  );
  const subjects = new Subjects(cluster);
  let inboxPrefix: string = ANONYMOUS_INBOX;
  if (brokerUser.user !== undefined)
    inboxPrefix = brokerUser.roles.includes("node")
      ? subjects.nodeInbox(brokerUser.user)
      : subjects.inbox(brokerUser.user);
  return {
    inboxPrefix,
    acceptsReply: (reply, subject) =>
      isAllowedReplySubject(reply) && (subject.startsWith("q.") || !isServiceInbox(reply)),
    needs: {
      publish: publishSubjects.filter((subject) => !CLIENT_CHOSEN_SUBJECT_PATTERN.test(subject)),
      subscribe: subscribePermissions.map(({ subject }) => subject),
      probes: probeSubjects(publishSubjects),
    },
  };
}

/**
 * Returns harmless subjects for testing publish permissions. Each wildcard in a pattern is replaced by 0,
 * which gives a subject without subscribers, because no member has the id 0. Patterns without wildcards are
 * skipped, because they name subjects that are in use. Event subjects are skipped too, because their
 * subscribers use wildcards.
 */
function probeSubjects(patterns: readonly string[]): string[] {
  return patterns
    .filter((pattern) => /[*>]/.test(pattern) && !pattern.includes(".event."))
    .map((pattern) => pattern.replaceAll(/[*>]/g, "0"));
}

function publish(roles: readonly BrokerRole[], subject: string): PermissionGrant {
  return { roles, subject, queue: undefined };
}

function subscribe(
  roles: readonly BrokerRole[],
  subject: string,
  queue: QueueRule = "none",
): PermissionGrant {
  return { roles, subject, queue };
}

function entriesOf<K extends string, V>(record: Readonly<Record<K, V>>): [K, V][] {
  return Object.entries(record) as [K, V][];
}
