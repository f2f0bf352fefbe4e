import type { AuditEntry } from "@quorate/kv-gateway";
import type { OperationName } from "@quorate/protocol";
import type { MemberCluster } from "../../harness/member-cluster";
import type { Operator } from "../../harness/operator";
import { succeed, untilLeaderMissed, untilSwitchable } from "../../harness/two-sites";
import type { CallResponse } from "./callers";

/** The cluster that the calls change. All go to m1, which is its only member at first. */
export interface Scenario {
  readonly members: MemberCluster;
  readonly operator: Operator;
  readonly witnessUrl: string;
  readonly responses: Partial<Record<OperationName, CallResponse>>;
}

/** A request that succeeds, and what its audit entry says of it. */
export interface Call extends Pick<AuditEntry, "keys" | "lease" | "details"> {
  readonly body?: object;
  readonly isEndless?: true;
  /** True: authentication is off, so the entry has no user. */
  readonly isAnonymous?: true;
  /** The refusal by which the cluster says that it isn't ready for this call yet. */
  readonly tooEarly?: RegExp;
}

const key = btoa("k");
const name = btoa("n");
const ID = 255;
const lease = "ff";
const ANN: Call = { body: { name: "ann" }, details: { name: "ann" } };
const ANN_WITH_PASSWORD: Call = { ...ANN, body: { name: "ann", password: "hers" } };
const ROLE: Call = { body: { role: "r" }, details: { role: "r" } };
const READ: Call = { body: { key }, keys: [{ do: "read", key: "k" }] };
const UNSETTLED = /unhealthy cluster|in sync with leader/;

function ofSecondMember({ responses }: Scenario, field = "ID"): Call {
  const id = responses["etcdserverpb.Cluster/MemberAdd"]!.member!.ID;
  return { body: { [field]: id }, details: { member: BigInt(id).toString(16) }, tooEarly: UNSETTLED };
}

function asElected({ responses }: Scenario): Call {
  return { body: { leader: responses["v3electionpb.Election/Campaign"]!.leader }, details: { name: "n" } };
}

/**
 * One call of each operation, in the order in which they are made. A function first brings the cluster into
 * the state that its call needs.
 */
export const CALLS: Readonly<Record<OperationName, Call | ((scenario: Scenario) => Call | Promise<Call>)>> = {
  "etcdserverpb.Lease/LeaseGrant": { body: { ID, TTL: 600 }, lease, details: { ttlSeconds: "600" } },
  "etcdserverpb.Lease/LeaseKeepAlive": { body: { ID }, lease },
  "etcdserverpb.Lease/LeaseTimeToLive": { body: { ID }, lease },
  "etcdserverpb.Lease/LeaseLeases": {},

  "etcdserverpb.KV/Put": { body: { key, lease: ID }, keys: [{ do: "put", key: "k", lease }] },
  "etcdserverpb.KV/Range": READ,
  "etcdserverpb.KV/RangeStream": READ,
  "etcdserverpb.KV/Txn": { body: { success: [{ request_put: { key } }] }, keys: [{ do: "put", key: "k" }] },
  "etcdserverpb.KV/DeleteRange": { body: { key }, keys: [{ do: "delete", key: "k", deleted: 1 }] },
  "etcdserverpb.KV/Compact": { body: { revision: 2 }, details: { compactRevision: "2" } },
  "etcdserverpb.Watch/Watch": {
    body: { create_request: { key } },
    isEndless: true,
    keys: [{ do: "watch", key: "k" }],
  },

  "v3lockpb.Lock/Lock": { body: { name, lease: ID }, details: { name: "n" } },
  "v3lockpb.Lock/Unlock": { body: { key: btoa("n/ff") }, details: { name: "n/ff" } },
  "v3electionpb.Election/Campaign": { body: { name, lease: ID }, details: { name: "n" } },
  "v3electionpb.Election/Proclaim": asElected,
  "v3electionpb.Election/Leader": { body: { name }, details: { name: "n" } },
  "v3electionpb.Election/Observe": { body: { name }, isEndless: true, details: { name: "n" } },
  "v3electionpb.Election/Resign": asElected,
  "etcdserverpb.Lease/LeaseRevoke": { body: { ID }, lease },

  "etcdserverpb.Auth/UserAdd": ANN_WITH_PASSWORD,
  "etcdserverpb.Auth/UserChangePassword": ANN_WITH_PASSWORD,
  "etcdserverpb.Auth/Authenticate": ANN_WITH_PASSWORD,
  "etcdserverpb.Auth/RoleAdd": { ...ROLE, body: { name: "r" } },
  "etcdserverpb.Auth/RoleGrantPermission": {
    body: { name: "r", perm: { key } },
    keys: [{ do: "grant", key: "k" }],
    details: { role: "r", access: "read" },
  },
  "etcdserverpb.Auth/UserGrantRole": {
    body: { user: "ann", role: "r" },
    details: { name: "ann", role: "r" },
  },
  "etcdserverpb.Auth/UserGet": ANN,
  "etcdserverpb.Auth/UserList": {},
  "etcdserverpb.Auth/RoleGet": ROLE,
  "etcdserverpb.Auth/RoleList": {},
  "etcdserverpb.Auth/UserRevokeRole": {
    body: { name: "ann", role: "r" },
    details: { name: "ann", role: "r" },
  },
  "etcdserverpb.Auth/RoleRevokePermission": {
    ...ROLE,
    body: { role: "r", key },
    keys: [{ do: "revoke", key: "k" }],
  },
  "etcdserverpb.Auth/RoleDelete": ROLE,
  "etcdserverpb.Auth/UserDelete": ANN,
  "etcdserverpb.Auth/AuthDisable": {},
  "etcdserverpb.Auth/AuthEnable": { isAnonymous: true },
  "etcdserverpb.Auth/AuthStatus": {},
  "quorate.api.v1.Tokens/ReplaceKey": {},
  "quorate.api.v1.Tokens/LogOut": {},

  "quorate.api.v1.Quotas/QuotaSet": {
    body: { prefix: key, limits: { keys: 5 } },
    details: { prefix: "k", keys: "5" },
  },
  "quorate.api.v1.Quotas/QuotaList": {},
  "quorate.api.v1.Quotas/QuotaRemove": { body: { prefix: key }, details: { prefix: "k" } },

  "etcdserverpb.Maintenance/Alarm": { details: { action: "GET", alarm: "NONE", member: "0" } },
  "etcdserverpb.Maintenance/Status": {},
  "etcdserverpb.Maintenance/Defragment": {},
  "etcdserverpb.Maintenance/Hash": {},
  "etcdserverpb.Maintenance/HashKV": {},
  "etcdserverpb.Maintenance/Snapshot": {},
  "etcdserverpb.Maintenance/Downgrade": {
    body: { action: "CANCEL" },
    details: { action: "CANCEL", version: "" },
  },
  "quorate.api.v1.Inspection/Overview": {},
  "quorate.api.v1.Inspection/Usage": {},
  "quorate.api.v1.Inspection/Events": {},
  "quorate.api.v1.Inspection/RevisionTimes": { body: { revisions: [2] } },
  "grpc.health.v1.Health/Check": {},
  "grpc.health.v1.Health/Watch": { isEndless: true },

  "etcdserverpb.Cluster/MemberAdd": ({ members }) => {
    const { peerUrl } = members.planOf("m2");
    return { body: { peerURLs: [peerUrl], isLearner: true }, details: { peerUrls: peerUrl } };
  },
  "etcdserverpb.Cluster/MemberUpdate": (scenario) => {
    const { peerUrl } = scenario.members.planOf("m2");
    const { body, details } = ofSecondMember(scenario);
    return { body: { ...body, peerURLs: [peerUrl] }, details: { ...details, peerUrls: peerUrl } };
  },
  "etcdserverpb.Cluster/MemberPromote": async (scenario) => {
    scenario.members.start("m2", "--site=west");
    await scenario.operator.untilConverged(["m1"], ["m2"]);
    return ofSecondMember(scenario);
  },
  "etcdserverpb.Cluster/MemberList": {},
  "quorate.api.v1.Witness/Set": async ({ operator, witnessUrl }) => {
    await operator.untilConverged(["m1", "m2"]);
    return { body: { address: witnessUrl }, details: { address: witnessUrl } };
  },
  "quorate.api.v1.Witness/Remove": {},
  "etcdserverpb.Maintenance/MoveLeader": (scenario) => ofSecondMember(scenario, "targetID"),
  "etcdserverpb.Cluster/MemberRemove": async (scenario) => {
    await scenario.operator.moveLeaderTo("m1");
    return ofSecondMember(scenario);
  },

  "quorate.api.v1.Sites/Switch": async ({ members, operator }) => {
    await members.ended("m2");
    const first = members.planOf("m1").peerUrl;
    const standby = members.planOf("m3").peerUrl;
    await succeed(operator, "m1", "member", "add", "m3", "--learner", `--peer-urls=${standby}`);
    members.start("m3", "--site=east", "--standby", `--initial-cluster=m1=${first},m3=${standby}`);
    await operator.untilConverged(["m1"], ["m3"]);
    await untilSwitchable(operator, "m1", "east", ["m3"]);
    return { body: { site: "east" }, details: { site: "east", dryRun: "false" } };
  },
  "quorate.api.v1.Sites/Failover": async ({ members, operator }) => {
    await operator.untilConverged(["m3"], ["m1"]);
    await operator.untilStored("m1", await operator.write("m3"));
    await members.kill("m3");
    await untilLeaderMissed(operator, "m1");
    return { body: { site: "west" }, details: { site: "west", dryRun: "false" } };
  },
};
