import type { BatchCall } from "../calls/batch";
import type { NatsSubject, Operation } from "./operation";

const OPERATION_TABLE = {
  "etcdserverpb.KV/Range": { permission: "keys", audit: "read", inBatch: "range" },
  "etcdserverpb.KV/RangeStream": { permission: "keys", audit: "read", subject: "none", large: "stream" },
  "etcdserverpb.KV/Put": { permission: "keys", audit: "write", inBatch: "put", large: "request" },
  "etcdserverpb.KV/DeleteRange": {
    permission: "keys",
    audit: "write",
    inBatch: "delete-range",
    rate: "outside-quotas",
  },
  "etcdserverpb.KV/Txn": { permission: "keys", audit: "write", inBatch: "txn", large: "request" },
  "etcdserverpb.KV/Compact": {
    permission: "root",
    audit: "write",
    inBatch: "compact",
    rate: "outside-quotas",
  },

  "etcdserverpb.Watch/Watch": {
    permission: "watch",
    audit: "read",
    subject: "none",
    large: "stream",
    rate: "unlimited",
    waitsForOthers: true,
  },

  "etcdserverpb.Lease/LeaseGrant": { permission: "user-at-member", audit: "write", subject: "lease.grant" },
  "etcdserverpb.Lease/LeaseRevoke": {
    permission: "lease-keys",
    audit: "write",
    subject: "lease.revoke",
    rate: "outside-quotas",
  },
  "etcdserverpb.Lease/LeaseKeepAlive": {
    permission: "lease-keys",
    audit: "renew",
    subject: "lease.keepalive",
    rate: "unlimited",
  },
  "etcdserverpb.Lease/LeaseTimeToLive": {
    permission: "lease-keys",
    audit: "read",
    subject: "lease.timetolive",
  },
  "etcdserverpb.Lease/LeaseLeases": { permission: "lease-keys", audit: "read", subject: "lease.leases" },

  "etcdserverpb.Cluster/MemberAdd": { permission: "root", audit: "admin", logs: { peerUrls: "peerURLs" } },
  "etcdserverpb.Cluster/MemberRemove": { permission: "root", audit: "admin", logs: { member: "ID" } },
  "etcdserverpb.Cluster/MemberUpdate": {
    permission: "root",
    audit: "admin",
    logs: { member: "ID", peerUrls: "peerURLs" },
  },
  "etcdserverpb.Cluster/MemberList": { permission: "health", audit: "read", isForClients: true },
  "etcdserverpb.Cluster/MemberPromote": { permission: "root", audit: "admin", logs: { member: "ID" } },

  "quorate.api.v1.Sites/Switch": {
    permission: "root",
    audit: "admin",
    subject: "cluster.siteswitch",
    isStrict: true,
    logs: { site: "site", dryRun: "dryRun" },
  },
  "quorate.api.v1.Sites/Failover": {
    permission: "last-known-root",
    audit: "admin",
    subject: "cluster.sitefailover",
    isStrict: true,
    logs: { site: "site", dryRun: "dryRun" },
  },
  // The witness's address isn't written to the audit log, because a refused address may contain credentials.
  "quorate.api.v1.Witness/Set": { permission: "root", audit: "admin", subject: "cluster.witnessset" },
  "quorate.api.v1.Witness/Remove": { permission: "root", audit: "admin", subject: "cluster.witnessremove" },

  "etcdserverpb.Maintenance/Alarm": { permission: "root-to-change", audit: "admin" },
  "etcdserverpb.Maintenance/Status": { permission: "status", audit: "read", isForClients: true },
  "etcdserverpb.Maintenance/Defragment": { permission: "root", audit: "admin" },
  "etcdserverpb.Maintenance/Hash": { permission: "root", audit: "read" },
  "etcdserverpb.Maintenance/HashKV": { permission: "root", audit: "read" },
  "etcdserverpb.Maintenance/Snapshot": {
    permission: "root",
    audit: "admin",
    subject: "none",
    large: "stream",
    rate: "unlimited",
  },
  "etcdserverpb.Maintenance/MoveLeader": { permission: "root", audit: "admin", logs: { member: "targetID" } },
  "etcdserverpb.Maintenance/Downgrade": { permission: "root", audit: "admin" },

  "etcdserverpb.Auth/AuthEnable": { permission: "root", audit: "admin" },
  "etcdserverpb.Auth/AuthDisable": { permission: "root", audit: "admin" },
  "etcdserverpb.Auth/AuthStatus": { permission: "anyone", audit: "read" },
  "etcdserverpb.Auth/Authenticate": { permission: "anyone", audit: "login", logs: { name: "name" } },
  "etcdserverpb.Auth/UserAdd": { permission: "root", audit: "admin", logs: { name: "name" } },
  "etcdserverpb.Auth/UserGet": { permission: "own-user", audit: "admin", logs: { name: "name" } },
  "etcdserverpb.Auth/UserList": { permission: "root", audit: "read" },
  "etcdserverpb.Auth/UserDelete": { permission: "root", audit: "admin", logs: { name: "name" } },
  "etcdserverpb.Auth/UserChangePassword": { permission: "root", audit: "admin", logs: { name: "name" } },
  "etcdserverpb.Auth/UserGrantRole": {
    permission: "root",
    audit: "admin",
    logs: { name: "user", role: "role" },
  },
  "etcdserverpb.Auth/UserRevokeRole": {
    permission: "root",
    audit: "admin",
    logs: { name: "name", role: "role" },
  },
  "etcdserverpb.Auth/RoleAdd": { permission: "root", audit: "admin", logs: { role: "name" } },
  "etcdserverpb.Auth/RoleGet": { permission: "own-role", audit: "read", logs: { role: "role" } },
  "etcdserverpb.Auth/RoleList": { permission: "root", audit: "read" },
  "etcdserverpb.Auth/RoleDelete": { permission: "root", audit: "admin", logs: { role: "role" } },
  "etcdserverpb.Auth/RoleGrantPermission": { permission: "root", audit: "admin" },
  "etcdserverpb.Auth/RoleRevokePermission": { permission: "root", audit: "admin" },

  "quorate.api.v1.Tokens/ReplaceKey": { permission: "root", audit: "admin", subject: "auth.replacetokenkey" },
  "quorate.api.v1.Tokens/LogOut": {
    permission: "anyone",
    audit: "login",
    subject: "auth.logout",
    rate: "outside-quotas",
  },

  // The brokers let any NATS client call the quota operations, just as they do for the `auth` operations.
  // That is safe, because the cluster itself lets only root change quotas.
  "quorate.api.v1.Quotas/QuotaSet": {
    permission: "root",
    audit: "admin",
    subject: "maintenance.quotaset",
    rate: "outside-quotas",
    isForClients: true,
  },
  "quorate.api.v1.Quotas/QuotaRemove": {
    permission: "root",
    audit: "admin",
    subject: "maintenance.quotaremove",
    rate: "outside-quotas",
    isForClients: true,
  },
  "quorate.api.v1.Quotas/QuotaList": {
    permission: "user-at-member",
    audit: "read",
    subject: "maintenance.quotalist",
    isForClients: true,
  },

  "v3lockpb.Lock/Lock": {
    permission: "recipe",
    audit: "write",
    logs: { name: "name" },
    waitsForOthers: true,
  },
  "v3lockpb.Lock/Unlock": {
    permission: "recipe",
    audit: "write",
    logs: { name: "key" },
    rate: "outside-quotas",
  },

  "v3electionpb.Election/Campaign": {
    permission: "recipe",
    audit: "write",
    logs: { name: "name" },
    waitsForOthers: true,
  },
  "v3electionpb.Election/Proclaim": { permission: "recipe", audit: "write" },
  "v3electionpb.Election/Leader": { permission: "recipe", audit: "read", logs: { name: "name" } },
  "v3electionpb.Election/Observe": {
    permission: "recipe",
    audit: "read",
    logs: { name: "name" },
    subject: "none",
    rate: "unlimited",
    waitsForOthers: true,
  },
  "v3electionpb.Election/Resign": { permission: "recipe", audit: "write", rate: "outside-quotas" },

  // Some of the Inspection operations check further permissions in their handlers. Their NATS subjects begin
  // with `maintenance`, so the brokers' permissions for that prefix apply to them.
  "quorate.api.v1.Inspection/Overview": {
    permission: "health",
    audit: "read",
    subject: "maintenance.overview",
  },
  "quorate.api.v1.Inspection/Usage": { permission: "user", audit: "read", subject: "maintenance.usage" },
  "quorate.api.v1.Inspection/Events": { permission: "health", audit: "read", subject: "maintenance.events" },
  "quorate.api.v1.Inspection/RevisionTimes": {
    permission: "user",
    audit: "read",
    subject: "maintenance.revisiontimes",
    isForClients: true,
  },

  "grpc.health.v1.Health/Check": { permission: "anyone", audit: "none", subject: "none", rate: "unlimited" },
  "grpc.health.v1.Health/Watch": { permission: "anyone", audit: "none", subject: "none", rate: "unlimited" },
} as const satisfies Readonly<Record<string, Operation>>;

/** The name of an operation in gRPC. */
export type OperationName = keyof typeof OPERATION_TABLE;

/**
 * All operations. The routes of gRPC, HTTP/JSON and NATS, the brokers' permissions, the audit log, the
 * limits, the metrics, the command line and docs/reference/api.md follow from this table.
 */
export const OPERATIONS: Readonly<Record<OperationName, Operation>> = OPERATION_TABLE;

export function operationNames(): OperationName[] {
  return Object.keys(OPERATIONS) as OperationName[];
}

/**
 * Returns an operation's entry in the table of operations, or `undefined` if the name is unknown. Use it for
 * names that are only known at run time.
 */
export function findOperation(name: string): Operation | undefined {
  return Object.hasOwn(OPERATIONS, name) ? OPERATIONS[name as OperationName] : undefined;
}

/**
 * Returns the end of an operation's subject, after `quorate.<cluster>.`; `undefined` if it is not served over
 * NATS.
 */
export function natsSubjectOf(name: OperationName): NatsSubject | undefined {
  const { subject } = OPERATIONS[name];
  if (subject !== undefined) return subject === "none" ? undefined : subject;
  const [service = "", method = ""] = name.slice(name.lastIndexOf(".") + 1).split("/");
  return `${service}.${method}`.toLowerCase() as NatsSubject;
}

/** Returns the operation that is served on a NATS subject. This is the inverse of {@link natsSubjectOf}. */
export function operationForSubject(subject: string): OperationName | undefined {
  return operationNames().find((name) => natsSubjectOf(name) === subject);
}

const operationsByBatchKind = new Map<BatchCall["kind"], OperationName>();

/** Returns the operation of a call in a batch over NATS. */
export function batchOperation(kind: BatchCall["kind"]): OperationName {
  if (!operationsByBatchKind.has(kind))
    operationsByBatchKind.set(
      kind,
      operationNames().find((name) => OPERATIONS[name].inBatch === kind)!,
    );
  return operationsByBatchKind.get(kind)!;
}

/** Returns the path of an operation's gRPC calls. */
export function grpcPathOf(name: OperationName): string {
  return `/${name}`;
}
