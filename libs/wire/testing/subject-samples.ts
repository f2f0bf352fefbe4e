import { utf8 } from "@quorate/base";
import { parseClusterName, type ApiService } from "@quorate/protocol";
import type { BrokerRole } from "../src/subjects/broker-permissions";
import { Subjects, type NodeOperation } from "../src/subjects/subjects";

/** The cluster of these subjects. */
export const SAMPLE_CLUSTER = parseClusterName("c");
const subjects = new Subjects(SAMPLE_CLUSTER);
/** The member id of every user in the samples that is a node. OTHER is another member. */
export const SAMPLE_MEMBER = "a";
const OWN = 0xan;
const OTHER = 0xbn;
/** Stands for the user's own name in inbox subjects. */
export const SAMPLE_LOGIN = "OWN";
const GATEWAY = "kv-gateway";
const FANOUT = "watch-fanout";
const AGENT = "backup-agent";

/**
 * The roles that may publish and subscribe to one subject. `subscribe` has the allowed queue group: its name,
 * "none" or "any".
 */
export interface ExpectedPermission {
  readonly publish?: readonly BrokerRole[];
  readonly subscribe?: Partial<Record<BrokerRole, string>>;
}
export type SubjectSample = readonly [subject: string, expected: ExpectedPermission];

const OPERATIONS: Readonly<Record<NodeOperation, readonly BrokerRole[]>> = {
  propose: ["gateway"],
  read: ["gateway"],
  lease: ["gateway"],
  status: ["gateway", "node", "admin", "backup"],
  maintenance: ["node", "gateway", "backup"],
  membership: ["node", "gateway"],
  feed: ["fanout"],
  history: ["fanout"],
  seat: ["fanout"],
  backup: ["gateway", "backup"],
};

const EVERYBODY = ["client", "admin"] as const;
const METHODS: Readonly<Record<ApiService, readonly (readonly [string, readonly BrokerRole[]])[]>> = {
  kv: [
    ["put", EVERYBODY],
    ["batch", EVERYBODY],
    ["compact", EVERYBODY],
  ],
  lease: [["grant", EVERYBODY]],
  auth: [["authenticate", EVERYBODY]],
  lock: [["lock", EVERYBODY]],
  election: [["campaign", EVERYBODY]],
  watch: [
    ["create", EVERYBODY],
    ["cancel", []],
  ],
  cluster: [
    ["memberlist", EVERYBODY],
    ["memberadd", ["admin"]],
    ["memberremove", ["admin"]],
  ],
  maintenance: [
    ["status", EVERYBODY],
    ["quotaset", EVERYBODY],
    ["quotaremove", EVERYBODY],
    ["quotalist", EVERYBODY],
    ["revisiontimes", EVERYBODY],
    ["alarm", ["admin"]],
    ["moveleader", ["admin"]],
  ],
  backup: [
    ["now", ["admin"]],
    ["status", ["admin"]],
  ],
};

/**
 * The expected permissions for each subject, written independently of the table in broker-permissions.ts. A
 * new subject or node operation needs a line here too.
 */
export const SUBJECT_SAMPLES: { readonly [Method in keyof Subjects]: readonly SubjectSample[] } = {
  raft: [
    [subjects.raft(OWN, OTHER), { publish: ["node"] }],
    [subjects.raft(OTHER, OWN), { subscribe: { node: "none" } }],
    [subjects.raft(OTHER, 0xcn), {}],
  ],
  raftFromAny: [
    [subjects.raftFromAny(OWN), { subscribe: { node: "none" } }],
    [subjects.raftFromAny(OTHER), {}],
  ],
  snapshot: [
    [subjects.snapshot(OWN, OTHER), { publish: ["node"] }],
    [subjects.snapshot(OTHER, OWN), { subscribe: { node: "none" } }],
    [subjects.snapshot(OTHER, 0xcn), {}],
  ],
  snapshotFromAny: [
    [subjects.snapshotFromAny(OWN), { subscribe: { node: "none" } }],
    [subjects.snapshotFromAny(OTHER), {}],
  ],
  claim: [
    [subjects.claim(OWN), { publish: ["node"], subscribe: { node: "none" } }],
    [subjects.claim(OTHER), {}],
  ],
  bootstrap: [
    [subjects.bootstrap(OWN), { publish: ["node"], subscribe: { node: "none" } }],
    [subjects.bootstrap(OTHER), { publish: ["node"] }],
  ],
  leader: [
    [
      subjects.leader,
      {
        publish: ["node", "gateway", "fanout", "backup"],
        subscribe: { node: "none", gateway: "none", fanout: "none", backup: "none" },
      },
    ],
  ],
  node: Object.entries(OPERATIONS).flatMap(([operation, publish]): SubjectSample[] => [
    [subjects.node(OWN, operation as NodeOperation), { publish, subscribe: { node: "none" } }],
    [subjects.node(OTHER, operation as NodeOperation), { publish }],
  ]),
  feed: [
    [subjects.feed(OWN), { publish: ["node"], subscribe: { fanout: "none" } }],
    [subjects.feed(OTHER), { subscribe: { fanout: "none" } }],
  ],
  watchOpen: [[subjects.watchOpen, { publish: ["gateway"], subscribe: { fanout: FANOUT } }]],
  watchControl: [[subjects.watchControl(7n), { publish: ["gateway"], subscribe: { fanout: "none" } }]],
  watchOpenAt: [[subjects.watchOpenAt(7n), { publish: ["gateway"], subscribe: { fanout: "none" } }]],
  watchDelivery: [[subjects.watchDelivery(7n, "0"), { publish: ["fanout"], subscribe: { gateway: "none" } }]],
  watchStream: [[subjects.watchStream(7n), { publish: EVERYBODY, subscribe: { fanout: "none" } }]],
  api: Object.entries(METHODS).flatMap(([service, methods]) =>
    methods.map(([method, publish]): SubjectSample => {
      let served: ExpectedPermission = {};
      if (service === "backup") served = { subscribe: { backup: AGENT } };
      else if (service !== "watch") served = { subscribe: { gateway: GATEWAY } };
      else if (publish.length > 0) served = { subscribe: { fanout: FANOUT } };
      return [subjects.api(service as ApiService, method), { publish, ...served }];
    }),
  ),
  event: [
    [
      subjects.event("put", utf8("jobs/7"))!,
      { publish: ["fanout"], subscribe: { client: "any", admin: "any" } },
    ],
  ],
  anyEvent: [[subjects.anyEvent, { publish: ["fanout"], subscribe: { client: "any", admin: "any" } }]],
  agents: [[subjects.agents, { publish: ["backup"], subscribe: { backup: "none" } }]],
  tokenUses: [
    [subjects.tokenUses, { publish: ["gateway", "fanout"], subscribe: { gateway: "none", fanout: "none" } }],
  ],
  backupEvent: [[subjects.backupEvent("late"), { publish: ["backup"], subscribe: { admin: "any" } }]],
  auditEntry: [[subjects.auditEntry, { publish: ["gateway"], subscribe: { admin: "any" } }]],
  auditSearch: [[subjects.auditSearch, { publish: ["admin"], subscribe: { gateway: "none" } }]],
  peerExtension: [
    [subjects.peerExtension(OWN, OTHER, "x"), { publish: ["node"] }],
    [subjects.peerExtension(OTHER, OWN, "x"), { subscribe: { node: "none" } }],
    [subjects.peerExtension(OTHER, OTHER, "x"), {}],
  ],
  nodeExtension: [
    [
      subjects.nodeExtension(OWN, "x"),
      { publish: ["node", "gateway", "fanout", "backup"], subscribe: { node: "none" } },
    ],
    [subjects.nodeExtension(OTHER, "x"), { publish: ["node", "gateway", "fanout", "backup"] }],
  ],
  serviceExtension: [
    [
      subjects.serviceExtension("x"),
      {
        publish: ["node", "gateway", "fanout"],
        subscribe: { node: "none", gateway: "none", fanout: "none" },
      },
    ],
  ],
  inbox: [
    [
      `${subjects.inbox(SAMPLE_LOGIN)}.x.r.0`,
      {
        publish: ["node", "gateway", "fanout", "backup"],
        subscribe: { gateway: "any", fanout: "any", client: "any", admin: "any", backup: "any" },
      },
    ],
    [`${subjects.inbox("OTHER")}.x.r.0`, { publish: ["node", "gateway", "fanout", "backup"] }],
    [
      `${subjects.inbox("OTHER")}.x.s.0`,
      { publish: ["node", "gateway", "fanout", "client", "admin", "backup"] },
    ],
    ["_INBOX.x.r.0", { publish: ["gateway", "fanout", "backup"] }],
    ["_R_.x.y", { publish: ["gateway", "fanout", "backup"] }],
  ],
  nodeInbox: [
    [`${subjects.nodeInbox(SAMPLE_LOGIN)}.x.r.0`, { publish: ["node"], subscribe: { node: "none" } }],
    [`${subjects.nodeInbox("OTHER")}.x.r.0`, { publish: ["node"] }],
    [`${subjects.nodeInbox("OTHER")}.x.s.0`, { publish: ["node", "gateway", "fanout", "admin", "backup"] }],
  ],
};

/** The queue groups to test each sample with, besides "none". */
export const SAMPLE_QUEUES: readonly string[] = [GATEWAY, FANOUT, AGENT, "any.other"];

/** Returns the queue groups that a sample allows; "none" means without a group. */
export function expectedQueues(rule: string | undefined): string[] {
  if (rule === undefined) return [];
  return rule === "any" ? ["none", ...SAMPLE_QUEUES] : [rule];
}
