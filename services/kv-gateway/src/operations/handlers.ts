import type { OperationName } from "@quorate/protocol";
import { watchMethod } from "../api/watch/watch-method";
import type { ApiMethod } from "../call/api-method";
import { rangeStreamMethod } from "../api/kv/range-stream-api";
import type { StreamMethod } from "../call/stream-method";
import type { Gateway } from "../gateway";

/** Selects the gateway method that serves an operation. Each handler has either `call` or `stream`. */
export interface Handler {
  /** Returns the method for a unary operation. */
  readonly call?: (gateway: Gateway) => ApiMethod;
  readonly stream?: (gateway: Gateway) => StreamMethod;
  /** Returns the method that is used over NATS instead of `call`. */
  readonly natsCall?: (gateway: Gateway) => ApiMethod;
}

export const HANDLERS: Readonly<Record<OperationName, Handler>> = {
  "etcdserverpb.KV/Range": { call: ({ kv }) => kv.range },
  "etcdserverpb.KV/RangeStream": { stream: ({ kv }) => rangeStreamMethod(kv) },
  "etcdserverpb.KV/Put": { call: ({ kv }) => kv.put },
  "etcdserverpb.KV/DeleteRange": { call: ({ kv }) => kv.deleteRange },
  "etcdserverpb.KV/Txn": { call: ({ kv }) => kv.txn },
  "etcdserverpb.KV/Compact": { call: ({ kv }) => kv.compact },

  "etcdserverpb.Watch/Watch": { stream: ({ watch, traces }) => watchMethod(watch, traces) },

  "etcdserverpb.Lease/LeaseGrant": { call: ({ lease }) => lease.grant },
  "etcdserverpb.Lease/LeaseRevoke": { call: ({ lease }) => lease.revoke },
  "etcdserverpb.Lease/LeaseKeepAlive": {
    stream: ({ keepAliveStreams }) => keepAliveStreams.open,
    natsCall: ({ lease }) => lease.keepAlive,
  },
  "etcdserverpb.Lease/LeaseTimeToLive": { call: ({ lease }) => lease.timeToLive },
  "etcdserverpb.Lease/LeaseLeases": { call: ({ lease }) => lease.leases },

  "etcdserverpb.Cluster/MemberAdd": { call: ({ membership }) => membership.memberAdd },
  "etcdserverpb.Cluster/MemberRemove": { call: ({ membership }) => membership.memberRemove },
  "etcdserverpb.Cluster/MemberUpdate": { call: ({ membership }) => membership.memberUpdate },
  "etcdserverpb.Cluster/MemberList": { call: ({ cluster }) => cluster.memberList },
  "etcdserverpb.Cluster/MemberPromote": { call: ({ membership }) => membership.memberPromote },
  "quorate.api.v1.Sites/Switch": { call: ({ sites }) => sites.switch },
  "quorate.api.v1.Sites/Failover": { call: ({ sites }) => sites.failover },
  "quorate.api.v1.Witness/Set": { call: ({ witness }) => witness.set },
  "quorate.api.v1.Witness/Remove": { call: ({ witness }) => witness.remove },

  "etcdserverpb.Maintenance/Alarm": { call: ({ alarm }) => alarm },
  "etcdserverpb.Maintenance/Status": { call: ({ maintenance }) => maintenance.status },
  "etcdserverpb.Maintenance/Defragment": { call: ({ maintenance }) => maintenance.defragment },
  "etcdserverpb.Maintenance/Hash": { call: ({ maintenance }) => maintenance.hash },
  "etcdserverpb.Maintenance/HashKV": { call: ({ maintenance }) => maintenance.hashKv },
  "etcdserverpb.Maintenance/Snapshot": { stream: ({ snapshots }) => snapshots.snapshot },
  "etcdserverpb.Maintenance/MoveLeader": {
    call: ({ membership }) => membership.moveLeader,
    // etcd requires this call to be sent to the leader. A NATS caller can't choose its gateway, so over NATS
    // any gateway accepts the call.
    natsCall: ({ membership }) => membership.moveLeaderFromAnywhere,
  },
  "etcdserverpb.Maintenance/Downgrade": { call: ({ maintenance }) => maintenance.downgrade },

  "etcdserverpb.Auth/AuthEnable": { call: ({ auth }) => auth.enable },
  "etcdserverpb.Auth/AuthDisable": { call: ({ auth }) => auth.disable },
  "etcdserverpb.Auth/AuthStatus": { call: ({ auth }) => auth.status },
  "etcdserverpb.Auth/Authenticate": { call: ({ auth }) => auth.authenticate },
  "etcdserverpb.Auth/UserAdd": { call: ({ auth }) => auth.userAdd },
  "etcdserverpb.Auth/UserGet": { call: ({ auth }) => auth.userGet },
  "etcdserverpb.Auth/UserList": { call: ({ auth }) => auth.userList },
  "etcdserverpb.Auth/UserDelete": { call: ({ auth }) => auth.userDelete },
  "etcdserverpb.Auth/UserChangePassword": { call: ({ auth }) => auth.userChangePassword },
  "etcdserverpb.Auth/UserGrantRole": { call: ({ auth }) => auth.userGrantRole },
  "etcdserverpb.Auth/UserRevokeRole": { call: ({ auth }) => auth.userRevokeRole },
  "etcdserverpb.Auth/RoleAdd": { call: ({ auth }) => auth.roleAdd },
  "etcdserverpb.Auth/RoleGet": { call: ({ auth }) => auth.roleGet },
  "etcdserverpb.Auth/RoleList": { call: ({ auth }) => auth.roleList },
  "etcdserverpb.Auth/RoleDelete": { call: ({ auth }) => auth.roleDelete },
  "etcdserverpb.Auth/RoleGrantPermission": { call: ({ auth }) => auth.roleGrantPermission },
  "etcdserverpb.Auth/RoleRevokePermission": { call: ({ auth }) => auth.roleRevokePermission },

  "quorate.api.v1.Tokens/ReplaceKey": { call: ({ auth }) => auth.replaceTokenKey },
  "quorate.api.v1.Tokens/LogOut": { call: ({ auth }) => auth.logOut },

  "quorate.api.v1.Quotas/QuotaSet": {
    call: ({ quotas, quotaGuard }) => quotaGuard.withBroadcast("set", quotas.set),
  },
  "quorate.api.v1.Quotas/QuotaRemove": {
    call: ({ quotas, quotaGuard }) => quotaGuard.withBroadcast("remove", quotas.remove),
  },
  "quorate.api.v1.Quotas/QuotaList": { call: ({ quotas }) => quotas.list },

  "v3lockpb.Lock/Lock": { call: ({ lock }) => lock.lock },
  "v3lockpb.Lock/Unlock": { call: ({ lock }) => lock.unlock },

  "v3electionpb.Election/Campaign": { call: ({ election }) => election.campaign },
  "v3electionpb.Election/Proclaim": { call: ({ election }) => election.proclaim },
  "v3electionpb.Election/Leader": { call: ({ election }) => election.leader },
  "v3electionpb.Election/Observe": { stream: ({ election }) => election.observe },
  "v3electionpb.Election/Resign": { call: ({ election }) => election.resign },

  "quorate.api.v1.Inspection/Overview": { call: ({ inspection }) => inspection.overview },
  "quorate.api.v1.Inspection/Usage": { call: ({ inspection }) => inspection.usage },
  "quorate.api.v1.Inspection/Events": { call: ({ inspection }) => inspection.events },
  "quorate.api.v1.Inspection/RevisionTimes": { call: ({ inspection }) => inspection.revisionTimes },

  "grpc.health.v1.Health/Check": { call: ({ health }) => health.check },
  "grpc.health.v1.Health/Watch": { stream: ({ health }) => health.watch },
};
