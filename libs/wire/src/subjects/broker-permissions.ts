import {
  ANONYMOUS_INBOX,
  eventsBelow,
  SERVICE_NAME,
  SERVICE_QUEUE,
  type ApiService,
  type ClusterName,
  natsSubjectOf,
  operationNames,
  OPERATIONS,
} from "@quorate/protocol";
import { isReplySubject, isServiceInbox, Subjects, type NodeOperation } from "./subjects";

/** The role of a broker user. A process may have several: `quorate member` is a node, a gateway and a fan-out. */
export type BrokerRole = (typeof BROKER_ROLES)[number];

export const BROKER_ROLES = ["node", "gateway", "fanout", "client", "admin", "backup"] as const;

/** The user whose permissions are computed. */
export interface BrokerUser {
  readonly roles: readonly BrokerRole[];
  /** The token of this user's inboxes. `undefined`: an anonymous user; all of them share {@link ANONYMOUS_INBOX}. */
  readonly user: string | undefined;
  /**
   * Nodes only: the member id as in subjects. `*`: any member, for a process with its own broker, where members need
   * no separate users.
   */
  readonly member?: string;
  /** Applications only: the prefixes of the keys whose changes it may hear. Default: all that are published. */
  readonly hears?: readonly Uint8Array[] | undefined;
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
  readonly q: string;
  /** Prefix of public subjects, which applications use too. */
  readonly open: string;
  /** The member id, or `*` for any member. */
  readonly self: string;
  readonly user: string | undefined;
  /** The event subjects that an application may hear. */
  readonly events: readonly string[];
}

interface Grant {
  readonly roles: readonly BrokerRole[];
  readonly subject: string;
  /** `undefined`: permission to publish. */
  readonly queue: QueueRule | undefined;
}

/** A broker puts these in place of the reply subjects of requests that another account sends through a service import. */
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
 * The groups of public subjects. Operators (`admin`) may call every method. Clients may call all methods of some groups, and of the others
 * those that `OPERATIONS` opens to them.
 */
const API_GROUPS: Readonly<Record<ApiService, { readonly client: readonly string[]; readonly by: Server }>> =
  {
    kv: { client: ["*"], by: "gateway" },
    lease: { client: ["*"], by: "gateway" },
    auth: { client: ["*"], by: "gateway" },
    lock: { client: ["*"], by: "gateway" },
    election: { client: ["*"], by: "gateway" },
    cluster: { client: methodsForClients("cluster"), by: "gateway" },
    maintenance: { client: methodsForClients("maintenance"), by: "gateway" },
    watch: { client: ["create"], by: "fanout" },
    backup: { client: [], by: "backup" },
  };

function methodsForClients(service: ApiService): string[] {
  return operationNames().flatMap((name) => {
    const [group, method = ""] = natsSubjectOf(name)?.split(".") ?? [];
    return group === service && OPERATIONS[name].isForClients ? [method] : [];
  });
}

type Server = keyof typeof SERVICE_QUEUE;

/**
 * The permissions for each subject, by the method or field of {@link Subjects} that builds it. A new one needs a row
 * here, otherwise this does not compile. The specs compare the rows with the subjects.
 */
const GRANTS: { readonly [Method in keyof Subjects]: (place: SubjectContext) => readonly Grant[] } = {
  raft: ({ q, self }) => [publish(["node"], `${q}.raft.${self}.*`)],
  raftFromAny: ({ q, self }) => [subscribe(["node"], `${q}.raft.*.${self}`)],
  snapshot: ({ q, self }) => [publish(["node"], `${q}.snap.${self}.*`)],
  snapshotFromAny: ({ q, self }) => [subscribe(["node"], `${q}.snap.*.${self}`)],
  claim: ({ q, self }) => [
    publish(["node"], `${q}.claim.${self}`),
    subscribe(["node"], `${q}.claim.${self}`),
  ],
  founding: ({ q, self }) => [
    publish(["node"], `${q}.founding.*`),
    subscribe(["node"], `${q}.founding.${self}`),
  ],
  // An empty message asks for the leader. The broker can't tell it from a message that names a leader, so all who may
  // ask could also send a wrong name. That would cost a retry, but can't cause a wrong write.
  leader: ({ q }) => [
    publish(["node", ...NODE_CLIENTS, "backup"], `${q}.leader`),
    subscribe(["node", ...NODE_CLIENTS, "backup"], `${q}.leader`),
  ],
  node: ({ q, self }) =>
    entriesOf(NODE_OPERATIONS).flatMap(([operation, senders]) => [
      subscribe(["node"], `${q}.node.${self}.${operation}`),
      publish(senders, `${q}.node.*.${operation}`),
    ]),
  feed: ({ q, self }) => [publish(["node"], `${q}.feed.${self}`), subscribe(["fanout"], `${q}.feed.*`)],
  watchOpen: ({ q }) => [
    publish(["gateway"], `${q}.watch.open`),
    subscribe(["fanout"], `${q}.watch.open`, { group: SERVICE_QUEUE.fanout }),
  ],
  watchControl: ({ q }) => [
    publish(["gateway"], `${q}.watch.stream.*`),
    subscribe(["fanout"], `${q}.watch.stream.*`),
  ],
  watchOpenAt: ({ q }) => [
    publish(["gateway"], `${q}.watch.stream.*`),
    subscribe(["fanout"], `${q}.watch.stream.*`),
  ],
  watchDelivery: ({ q }) => [
    publish(["fanout"], `${q}.watch.to.*.*`),
    subscribe(["gateway"], `${q}.watch.to.*.*`),
  ],
  watchStream: ({ open }) => [
    publish(APPLICATIONS, `${open}.watch.stream.*`),
    subscribe(["fanout"], `${open}.watch.stream.*`),
  ],
  api: ({ open }) =>
    entriesOf(API_GROUPS).flatMap(([service, { client, by }]) => [
      ...client.map((method) => publish(["client"], `${open}.${service}.${method}`)),
      publish(["admin"], `${open}.${service}.${by === "fanout" ? "create" : "*"}`),
      subscribe([by], `${open}.${service}.${by === "fanout" ? "create" : "*"}`, {
        group: SERVICE_QUEUE[by],
      }),
    ]),
  event: ({ open }) => [publish(["fanout"], `${open}.event.>`)],
  anyEvent: ({ events }) => events.map((subject) => subscribe(APPLICATIONS, subject, "any")),
  agents: ({ q }) => [publish(["backup"], `${q}.agent.roll`), subscribe(["backup"], `${q}.agent.roll`)],
  tokenUses: ({ q }) => [publish(NODE_CLIENTS, `${q}.tokens`), subscribe(NODE_CLIENTS, `${q}.tokens`)],
  backupEvent: ({ open }) => [
    publish(["backup"], `${open}.backup.event.*`),
    subscribe(["admin"], `${open}.backup.event.*`, "any"),
  ],
  auditEntry: ({ open }) => [
    publish(["gateway"], `${open}.audit.entry`),
    subscribe(["admin"], `${open}.audit.entry`, "any"),
  ],
  auditSearch: ({ open }) => [
    publish(["admin"], `${open}.audit.search`),
    subscribe(["gateway"], `${open}.audit.search`),
  ],
  peerExtension: ({ q, self }) => [
    publish(["node"], `${q}.ext.peer.${self}.*.*`),
    subscribe(["node"], `${q}.ext.peer.*.${self}.*`),
  ],
  nodeExtension: ({ q, self }) => [
    publish(["node", ...NODE_CLIENTS, "backup"], `${q}.ext.node.*.*`),
    subscribe(["node"], `${q}.ext.node.${self}.*`),
  ],
  serviceExtension: ({ q }) => [
    publish(["node", ...NODE_CLIENTS], `${q}.ext.all.*`),
    subscribe(["node", ...NODE_CLIENTS], `${q}.ext.all.*`),
  ],
  // The second last token tells the content: `r` for responses, `i` for feeds, `s` for the parts of a large request that was accepted.
  inbox: ({ open, user }) => [
    subscribe(
      [...NODE_CLIENTS, ...APPLICATIONS, "backup"],
      `${user === undefined ? ANONYMOUS_INBOX : `${open}.inbox.${user}`}.>`,
      "any",
    ),
    publish(["node", ...NODE_CLIENTS, "backup"], `${open}.inbox.>`),
    publish([...NODE_CLIENTS, "backup"], `${ANONYMOUS_INBOX}.>`),
    publish([...NODE_CLIENTS, "backup"], IMPORTED_REPLIES),
    publish(APPLICATIONS, `${open}.inbox.*.*.s.*`),
  ],
  nodeInbox: ({ q, user }) => [
    ...(user === undefined ? [] : [subscribe(["node"], `${q}.inbox.${user}.>`)]),
    publish(["node"], `${q}.inbox.>`),
    publish([...NODE_CLIENTS, "admin", "backup"], `${q}.inbox.*.*.s.*`),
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
export function brokerPermissions(cluster: ClusterName, of: BrokerUser): BrokerPermissions {
  const subjects = new Subjects(cluster);
  const place: SubjectContext = {
    q: `q.${cluster}`,
    open: `quorate.${cluster}`,
    self: of.member ?? "*",
    user: of.user,
    events: of.hears?.map((prefix) => eventsBelow(subjects, prefix)!) ?? [subjects.anyEvent],
  };
  const granted = [...Object.values(GRANTS).flatMap((grants) => grants(place)), ...DISCOVERY].filter(
    ({ roles }) => roles.some((role) => of.roles.includes(role)),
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

/** Clients choose inboxes, and their keys name the subjects of events. So a denial there must not end a process. The probes still check inboxes. */
const CHOSEN_BY_CLIENTS = new RegExp(
  `^(?:${ANONYMOUS_INBOX}|_R_|(?:q|quorate)\\.[^.]+\\.(?:inbox|event))\\.`,
);

export function brokerUserOptions(cluster: ClusterName, of: BrokerUser): BrokerUserOptions {
  const { publish: publishing, subscribe: subscribing } = brokerPermissions(cluster, of);
  const subjects = new Subjects(cluster);
  const isNode = of.roles.includes("node");
  return {
    inboxPrefix:
      of.user === undefined
        ? ANONYMOUS_INBOX
        : isNode
          ? subjects.nodeInbox(of.user)
          : subjects.inbox(of.user),
    acceptsReply: (reply, subject) =>
      isReplySubject(reply) && (subject.startsWith("q.") || !isServiceInbox(reply)),
    needs: {
      publish: publishing.filter((subject) => !CHOSEN_BY_CLIENTS.test(subject)),
      subscribe: subscribing.map(({ subject }) => subject),
      probes: probesOf(publishing),
    },
  };
}

/**
 * Returns a subject for each pattern that matches it but has no subscribers: no member has id 0. Patterns without
 * wildcards are left out, because they name subjects in use. So are events, because their subscribers use wildcards.
 */
function probesOf(patterns: readonly string[]): string[] {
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

function entriesOf<K extends string, V>(of: Readonly<Record<K, V>>): [K, V][] {
  return Object.entries(of) as [K, V][];
}
