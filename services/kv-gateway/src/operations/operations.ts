import type { ApiService } from "@quorate/wire";
import type { Permission } from "../middleware/auth/permissions";
import { watchMethod } from "../api/watch/watch-method";
import type { ApiMethod } from "../call/api-method";
import { rangeStreamMethod } from "../api/kv/range-stream-api";
import type { StreamMethod } from "../call/stream-method";
import type { Gateway } from "../gateway";

/** The end of an operation's NATS subject, after `quorate.<cluster>.`. */
export type NatsSubject = `${ApiService}.${string}`;

export interface Operation {
  readonly permission: Permission;
  /** Answers one request with one answer. */
  readonly call?: (gateway: Gateway) => ApiMethod;
  /** Answers a stream. Each operation has either `call` or `stream`. */
  readonly stream?: (gateway: Gateway) => StreamMethod;
  /** Answers over NATS instead of `call`. */
  readonly natsCall?: (gateway: Gateway) => ApiMethod;
  /** The default is the lower-case service and method: `kv.deleterange`. `none`: not served over NATS. */
  readonly subject?: NatsSubject | "none";
}

/**
 * All operations, by their gRPC names. gRPC, HTTP/JSON, NATS, the metrics and docs/reference/api.md read this table. Messages, streams
 * and HTTP paths are in the proto files.
 */
export const OPERATIONS: Readonly<Record<string, Operation>> = {
  "etcdserverpb.KV/Range": { permission: "keys", call: ({ kv }) => kv.range },
  "etcdserverpb.KV/RangeStream": { permission: "keys", stream: ({ kv }) => rangeStreamMethod(kv) },
  "etcdserverpb.KV/Put": { permission: "keys", call: ({ kv }) => kv.put },
  "etcdserverpb.KV/DeleteRange": { permission: "keys", call: ({ kv }) => kv.deleteRange },
  "etcdserverpb.KV/Txn": { permission: "keys", call: ({ kv }) => kv.txn },
  "etcdserverpb.KV/Compact": { permission: "root", call: ({ kv }) => kv.compact },

  "etcdserverpb.Watch/Watch": { permission: "watch", stream: ({ watch }) => watchMethod(watch) },

  "etcdserverpb.Lease/LeaseGrant": {
    permission: "user-at-member",
    call: ({ lease }) => lease.grant,
    subject: "lease.grant",
  },
  "etcdserverpb.Lease/LeaseRevoke": {
    permission: "lease-keys",
    call: ({ lease }) => lease.revoke,
    subject: "lease.revoke",
  },
  "etcdserverpb.Lease/LeaseKeepAlive": {
    permission: "lease-keys",
    stream: ({ keepAliveStreams }) => keepAliveStreams.open,
    natsCall: ({ lease }) => lease.keepAlive,
    subject: "lease.keepalive",
  },
  "etcdserverpb.Lease/LeaseTimeToLive": {
    permission: "lease-keys",
    call: ({ lease }) => lease.timeToLive,
    subject: "lease.timetolive",
  },
  "etcdserverpb.Lease/LeaseLeases": {
    permission: "lease-keys",
    call: ({ lease }) => lease.leases,
    subject: "lease.leases",
  },

  "etcdserverpb.Cluster/MemberAdd": { permission: "root", call: ({ membership }) => membership.memberAdd },
  "etcdserverpb.Cluster/MemberRemove": {
    permission: "root",
    call: ({ membership }) => membership.memberRemove,
  },
  "etcdserverpb.Cluster/MemberUpdate": {
    permission: "root",
    call: ({ membership }) => membership.memberUpdate,
  },
  "etcdserverpb.Cluster/MemberList": { permission: "health", call: ({ cluster }) => cluster.memberList },
  "etcdserverpb.Cluster/MemberPromote": {
    permission: "root",
    call: ({ membership }) => membership.memberPromote,
  },

  "etcdserverpb.Maintenance/Alarm": { permission: "root-to-change", call: ({ alarm }) => alarm },
  "etcdserverpb.Maintenance/Status": { permission: "health", call: ({ maintenance }) => maintenance.status },
  "etcdserverpb.Maintenance/Defragment": {
    permission: "root",
    call: ({ maintenance }) => maintenance.defragment,
  },
  "etcdserverpb.Maintenance/Hash": { permission: "root", call: ({ maintenance }) => maintenance.hash },
  "etcdserverpb.Maintenance/HashKV": { permission: "root", call: ({ maintenance }) => maintenance.hashKv },
  "etcdserverpb.Maintenance/Snapshot": { permission: "root", stream: ({ snapshots }) => snapshots.snapshot },
  "etcdserverpb.Maintenance/MoveLeader": {
    permission: "root",
    call: ({ membership }) => membership.moveLeader,
    // A caller over NATS can't choose the gateway of the leader, as etcd demands.
    natsCall: ({ membership }) => membership.moveLeaderFromAnywhere,
  },
  "etcdserverpb.Maintenance/Downgrade": {
    permission: "root",
    call: ({ maintenance }) => maintenance.downgrade,
  },

  "etcdserverpb.Auth/AuthEnable": { permission: "root", call: ({ auth }) => auth.enable },
  "etcdserverpb.Auth/AuthDisable": { permission: "root", call: ({ auth }) => auth.disable },
  "etcdserverpb.Auth/AuthStatus": { permission: "anyone", call: ({ auth }) => auth.status },
  "etcdserverpb.Auth/Authenticate": { permission: "anyone", call: ({ auth }) => auth.authenticate },
  "etcdserverpb.Auth/UserAdd": { permission: "root", call: ({ auth }) => auth.userAdd },
  "etcdserverpb.Auth/UserGet": { permission: "own-user", call: ({ auth }) => auth.userGet },
  "etcdserverpb.Auth/UserList": { permission: "root", call: ({ auth }) => auth.userList },
  "etcdserverpb.Auth/UserDelete": { permission: "root", call: ({ auth }) => auth.userDelete },
  "etcdserverpb.Auth/UserChangePassword": { permission: "root", call: ({ auth }) => auth.userChangePassword },
  "etcdserverpb.Auth/UserGrantRole": { permission: "root", call: ({ auth }) => auth.userGrantRole },
  "etcdserverpb.Auth/UserRevokeRole": { permission: "root", call: ({ auth }) => auth.userRevokeRole },
  "etcdserverpb.Auth/RoleAdd": { permission: "root", call: ({ auth }) => auth.roleAdd },
  "etcdserverpb.Auth/RoleGet": { permission: "own-role", call: ({ auth }) => auth.roleGet },
  "etcdserverpb.Auth/RoleList": { permission: "root", call: ({ auth }) => auth.roleList },
  "etcdserverpb.Auth/RoleDelete": { permission: "root", call: ({ auth }) => auth.roleDelete },
  "etcdserverpb.Auth/RoleGrantPermission": {
    permission: "root",
    call: ({ auth }) => auth.roleGrantPermission,
  },
  "etcdserverpb.Auth/RoleRevokePermission": {
    permission: "root",
    call: ({ auth }) => auth.roleRevokePermission,
  },

  "quorate.api.v1.Tokens/ReplaceKey": {
    permission: "root",
    call: ({ auth }) => auth.replaceTokenKey,
    subject: "auth.replacetokenkey",
  },

  "quorate.api.v1.Quotas/QuotaSet": {
    permission: "root",
    call: ({ quotas, quotaGuard }) => quotaGuard.announcing("set", quotas.set),
    subject: "maintenance.quotaset",
  },
  "quorate.api.v1.Quotas/QuotaRemove": {
    permission: "root",
    call: ({ quotas, quotaGuard }) => quotaGuard.announcing("remove", quotas.remove),
    subject: "maintenance.quotaremove",
  },
  "quorate.api.v1.Quotas/QuotaList": {
    permission: "user-at-member",
    call: ({ quotas }) => quotas.list,
    subject: "maintenance.quotalist",
  },

  "v3lockpb.Lock/Lock": { permission: "recipe", call: ({ lock }) => lock.lock },
  "v3lockpb.Lock/Unlock": { permission: "recipe", call: ({ lock }) => lock.unlock },

  "v3electionpb.Election/Campaign": { permission: "recipe", call: ({ election }) => election.campaign },
  "v3electionpb.Election/Proclaim": { permission: "recipe", call: ({ election }) => election.proclaim },
  "v3electionpb.Election/Leader": { permission: "recipe", call: ({ election }) => election.leader },
  "v3electionpb.Election/Observe": { permission: "recipe", stream: ({ election }) => election.observe },
  "v3electionpb.Election/Resign": { permission: "recipe", call: ({ election }) => election.resign },

  // Some check more than this permission. Their subjects are in a group that the permissions of brokers already have.
  "quorate.api.v1.Inspection/Overview": {
    permission: "health",
    call: ({ inspection }) => inspection.overview,
    subject: "maintenance.overview",
  },
  "quorate.api.v1.Inspection/Usage": {
    permission: "user",
    call: ({ inspection }) => inspection.usage,
    subject: "maintenance.usage",
  },
  "quorate.api.v1.Inspection/Events": {
    permission: "health",
    call: ({ inspection }) => inspection.events,
    subject: "maintenance.events",
  },
  "quorate.api.v1.Inspection/RevisionTimes": {
    permission: "user",
    call: ({ inspection }) => inspection.revisionTimes,
    subject: "maintenance.revisiontimes",
  },

  "grpc.health.v1.Health/Check": {
    permission: "anyone",
    call: ({ health }) => health.check,
    subject: "none",
  },
  "grpc.health.v1.Health/Watch": { permission: "anyone", stream: ({ health }) => health.watch },
};

/** Returns the end of an operation's subject, after `quorate.<cluster>.`; `undefined` if it is not served over NATS. */
export function natsSubjectOf(name: string, { call, natsCall, subject }: Operation): NatsSubject | undefined {
  if (subject === "none" || (call ?? natsCall) === undefined) return undefined;
  if (subject !== undefined) return subject;
  const [service = "", method = ""] = name.slice(name.lastIndexOf(".") + 1).split("/");
  return `${service}.${method}`.toLowerCase() as NatsSubject;
}
