import type { BatchCall } from "@quorate/wire";

/** The gRPC methods of the calls that a client sends in batches over a broker. */
export const BATCHED: Readonly<Record<BatchCall["kind"], string>> = {
  range: "/etcdserverpb.KV/Range",
  put: "/etcdserverpb.KV/Put",
  "delete-range": "/etcdserverpb.KV/DeleteRange",
  txn: "/etcdserverpb.KV/Txn",
  compact: "/etcdserverpb.KV/Compact",
};

/** The gRPC methods of the other calls, by the end of their subjects. */
export const METHODS: Readonly<Record<string, string>> = {
  "lease.grant": "/etcdserverpb.Lease/LeaseGrant",
  "lease.revoke": "/etcdserverpb.Lease/LeaseRevoke",
  "lease.keepalive": "/etcdserverpb.Lease/LeaseKeepAlive",
  "lease.timetolive": "/etcdserverpb.Lease/LeaseTimeToLive",
  "lease.leases": "/etcdserverpb.Lease/LeaseLeases",
  "cluster.memberlist": "/etcdserverpb.Cluster/MemberList",
  "cluster.memberadd": "/etcdserverpb.Cluster/MemberAdd",
  "cluster.memberremove": "/etcdserverpb.Cluster/MemberRemove",
  "cluster.memberupdate": "/etcdserverpb.Cluster/MemberUpdate",
  "cluster.memberpromote": "/etcdserverpb.Cluster/MemberPromote",
  "maintenance.status": "/etcdserverpb.Maintenance/Status",
  "maintenance.alarm": "/etcdserverpb.Maintenance/Alarm",
  "maintenance.overview": "/quorate.api.v1.Inspection/Overview",
  "maintenance.events": "/quorate.api.v1.Inspection/Events",
  "maintenance.revisiontimes": "/quorate.api.v1.Inspection/RevisionTimes",
  "maintenance.usage": "/quorate.api.v1.Inspection/Usage",
  "maintenance.quotaset": "/quorate.api.v1.Quotas/QuotaSet",
  "maintenance.quotaremove": "/quorate.api.v1.Quotas/QuotaRemove",
  "maintenance.quotalist": "/quorate.api.v1.Quotas/QuotaList",
  "auth.authenable": "/etcdserverpb.Auth/AuthEnable",
  "auth.authdisable": "/etcdserverpb.Auth/AuthDisable",
  "auth.authstatus": "/etcdserverpb.Auth/AuthStatus",
  "auth.authenticate": "/etcdserverpb.Auth/Authenticate",
  "auth.replacetokenkey": "/quorate.api.v1.Tokens/ReplaceKey",
  "auth.useradd": "/etcdserverpb.Auth/UserAdd",
  "auth.userget": "/etcdserverpb.Auth/UserGet",
  "auth.userlist": "/etcdserverpb.Auth/UserList",
  "auth.userdelete": "/etcdserverpb.Auth/UserDelete",
  "auth.userchangepassword": "/etcdserverpb.Auth/UserChangePassword",
  "auth.usergrantrole": "/etcdserverpb.Auth/UserGrantRole",
  "auth.userrevokerole": "/etcdserverpb.Auth/UserRevokeRole",
  "auth.roleadd": "/etcdserverpb.Auth/RoleAdd",
  "auth.roleget": "/etcdserverpb.Auth/RoleGet",
  "auth.rolelist": "/etcdserverpb.Auth/RoleList",
  "auth.roledelete": "/etcdserverpb.Auth/RoleDelete",
  "auth.rolegrantpermission": "/etcdserverpb.Auth/RoleGrantPermission",
  "auth.rolerevokepermission": "/etcdserverpb.Auth/RoleRevokePermission",
  "maintenance.moveleader": "/etcdserverpb.Maintenance/MoveLeader",
};

export const WATCH = "/etcdserverpb.Watch/Watch";
