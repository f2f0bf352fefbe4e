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
   * The subject token of this user's inboxes. It is `undefined` for an anonymous user, all of whom share
   * {@link ANONYMOUS_INBOX}.
   */
  readonly user: string | undefined;
  /**
   * Nodes only: the member id as in subjects. `*`: any member, for a process with its own broker, where
   * members need no separate users.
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

/** Allowed queue groups of a subscription: none, only this group, or any. */
export type QueueRule = "none" | { readonly group: string } | "any";

interface SubjectContext {
  /** Prefix of internal subjects, which only services use. */
  readonly internal: string;
  /** Prefix of public subjects, which applications use too. */
  readonly api: string;
  /** The member id, or `*` for any member. */
  readonly self: string;
  readonly user: string | undefined;
  /** The event subjects that an application may subscribe to. */
  readonly events: readonly string[];
}

interface Grant {
  readonly roles: readonly BrokerRole[];
  readonly subject: string;
  /** The allowed queue groups of a subscription. `undefined` makes this a permission to publish. */
  readonly queue: QueueRule | undefined;
}

/**
 * The subjects that a broker substitutes for the reply subjects of requests that another account sends
 * through a service import.
 */
const IMPORTED_REPLIES = "_R_.>";

const NODE_CLIENTS = ["gateway", "fanout"] as const;
/** Users of the public API. {@link API_GROUPS} says which methods each may call. */
const APPLICATIONS = ["client", "admin"] as const;

/** The roles that may send each request to a node. `admin` and `backup` address single members. */
const NODE_OPERATIONS: Readonly<Record<NodeOperation, readonly BrokerRole[]>> = {
  propose: ["gateway"],
  read: ["gateway"],
  lease: ["gateway"],
  /** The readiness check of a follower asks the leader for its commit index. */
  status: ["gateway", "node", "admin", "backup"],
  /** Nodes compare their hashes. A backup records the hash of the member that it reads. */
  maintenance: ["gateway", "node", "backup"],
  /** Nodes ask the leader to record their names and URLs. */
  membership: ["gateway", "node"],
  feed: ["fanout"],
  history: ["fanout"],
  seat: ["fanout"],
  /** Gateways read it for etcd snapshots. */
  backup: ["gateway", "backup"],
};

/**
 * The groups of public subjects. Operators (`admin`) may call every method. Clients may call all methods of
 * some groups, and of the others those that `OPERATIONS` opens to them.
 */
const API_GROUPS: Readonly<
  Record<ApiService, { readonly client: readonly string[]; readonly servedBy: Server }>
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
    const [group, method = ""] = natsSubjectOf(name)?.split(".") ?? [];
    return group === service && OPERATIONS[name].isForClients ? [method] : [];
  });
}

type Server = keyof typeof SERVICE_QUEUE;

/**
 * The permissions for each subject, by the method or field of {@link Subjects} that builds it. A new one
 * needs a row here, otherwise this does not compile. The specs compare the rows with the subjects.
 */
const GRANTS: { readonly [Method in keyof Subjects]: (context: SubjectContext) => readonly Grant[] } = {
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
  // An empty message is a query for the leader. The broker can't tell it from a message that names a leader,
  // so all who may ask could also send a wrong name. That would cost a retry, but can't cause a wrong write.
  leader: ({ internal }) => [
    publish(["node", ...NODE_CLIENTS, "backup"], `${internal}.leader`),
    subscribe(["node", ...NODE_CLIENTS, "backup"], `${internal}.leader`),
  ],
  node: ({ internal, self }) =>
    entriesOf(NODE_OPERATIONS).flatMap(([operation, senders]) => [
      subscribe(["node"], `${internal}.node.${self}.${operation}`),
      publish(senders, `${internal}.node.*.${operation}`),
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
    publish(APPLICATIONS, `${api}.watch.stream.*`),
    subscribe(["fanout"], `${api}.watch.stream.*`),
  ],
  api: ({ api }) =>
    entriesOf(API_GROUPS).flatMap(([service, { client, servedBy: by }]) => [
      ...client.map((method) => publish(["client"], `${api}.${service}.${method}`)),
      publish(["admin"], `${api}.${service}.${by === "fanout" ? "create" : "*"}`),
      subscribe([by], `${api}.${service}.${by === "fanout" ? "create" : "*"}`, {
        group: SERVICE_QUEUE[by],
      }),
    ]),
  event: ({ api }) => [publish(["fanout"], `${api}.event.>`)],
  anyEvent: ({ events }) => events.map((subject) => subscribe(APPLICATIONS, subject, "any")),
  agents: ({ internal }) => [
    publish(["backup"], `${internal}.agent.roll`),
    subscribe(["backup"], `${internal}.agent.roll`),
  ],
  tokenUses: ({ internal }) => [
    publish(NODE_CLIENTS, `${internal}.tokens`),
    subscribe(NODE_CLIENTS, `${internal}.tokens`),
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
    publish(["node", ...NODE_CLIENTS, "backup"], `${internal}.ext.node.*.*`),
    subscribe(["node"], `${internal}.ext.node.${self}.*`),
  ],
  serviceExtension: ({ internal }) => [
    publish(["node", ...NODE_CLIENTS], `${internal}.ext.all.*`),
    subscribe(["node", ...NODE_CLIENTS], `${internal}.ext.all.*`),
  ],
  // The second last token tells the content: `r` for responses, `i` for feeds, `s` for the parts of a large
  // request that was accepted.
  inbox: ({ api, user }) => [
    subscribe(
      [...NODE_CLIENTS, ...APPLICATIONS, "backup"],
      `${user === undefined ? ANONYMOUS_INBOX : `${api}.inbox.${user}`}.>`,
      "any",
    ),
    publish(["node", ...NODE_CLIENTS, "backup"], `${api}.inbox.>`),
    publish([...NODE_CLIENTS, "backup"], `${ANONYMOUS_INBOX}.>`),
    publish([...NODE_CLIENTS, "backup"], IMPORTED_REPLIES),
    publish(APPLICATIONS, `${api}.inbox.*.*.s.*`),
  ],
  nodeInbox: ({ internal, user }) => [
    ...(user === undefined ? [] : [subscribe(["node"], `${internal}.inbox.${user}.>`)]),
    publish(["node"], `${internal}.inbox.>`),
    publish([...NODE_CLIENTS, "admin", "backup"], `${internal}.inbox.*.*.s.*`),
  ],
};

/** Subjects of the NATS service API, which the `nats` package subscribes to for each service. */
const DISCOVERY: readonly Grant[] = [
  ...entriesOf(SERVICE_NAME).flatMap(([role, name]) =>
    ["PING", "INFO", "STATS"].flatMap((verb) =>
      [verb, `${verb}.${name}`, `${verb}.${name}.*`].flatMap((suffix) => [
        subscribe([role], `$SRV.${suffix}`),
        publish(APPLICATIONS, `$SRV.${suffix}`),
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
  const granted = [...Object.values(GRANTS).flatMap((grants) => grants(context)), ...DISCOVERY].filter(
    ({ roles }) => roles.some((role) => brokerUser.roles.includes(role)),
  );
  const publishing = granted.flatMap(({ subject, queue }) => (queue === undefined ? [subject] : []));
  const subscribing = new Map(
    granted.flatMap(({ subject, queue }) =>
      queue === undefined ? [] : [[subject, { subject, queue }] as const],
    ),
  );
  return {
    publish: [...new Set(publishing)].sort(),
    subscribe: [...subscribing.values()].sort((a, b) => (a.subject < b.subject ? -1 : 1)),
  };
}

/** Settings for the broker connection of this user, in addition to the broker's address. */
export interface BrokerUserOptions {
  readonly inboxPrefix: string;
  readonly acceptsReply: (reply: string, subject: string) => boolean;
  readonly needs: {
    readonly publish: readonly string[];
    readonly subscribe: readonly string[];
    readonly probes: readonly string[];
  };
}

/**
 * Matches the subjects that clients choose: their inboxes, and events, whose subjects contain keys. A denial
 * there must not end a process. The probes still check inboxes.
 */
const CHOSEN_BY_CLIENTS = new RegExp(
  `^(?:${ANONYMOUS_INBOX}|_R_|(?:q|quorate)\\.[^.]+\\.(?:inbox|event))\\.`,
);

export function brokerUserOptions(cluster: ClusterName, brokerUser: BrokerUser): BrokerUserOptions {
  const { publish: publishing, subscribe: subscribing } = brokerPermissions(cluster, brokerUser);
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
      publish: publishing.filter((subject) => !CHOSEN_BY_CLIENTS.test(subject)),
      subscribe: subscribing.map(({ subject }) => subject),
      probes: probeSubjects(publishing),
    },
  };
}

/**
 * Returns a subject for each pattern that matches it but has no subscribers: no member has id 0. Patterns
 * without wildcards are left out, because they name subjects in use. So are events, because their subscribers
 * use wildcards.
 */
function probeSubjects(patterns: readonly string[]): string[] {
  return patterns
    .filter((pattern) => /[*>]/.test(pattern) && !pattern.includes(".event."))
    .map((pattern) => pattern.replaceAll(/[*>]/g, "0"));
}

function publish(roles: readonly BrokerRole[], subject: string): Grant {
  return { roles, subject, queue: undefined };
}

function subscribe(roles: readonly BrokerRole[], subject: string, queue: QueueRule = "none"): Grant {
  return { roles, subject, queue };
}

function entriesOf<K extends string, V>(record: Readonly<Record<K, V>>): [K, V][] {
  return Object.entries(record) as [K, V][];
}
