import { hexId } from "@quorate/base";
import { keyText } from "@quorate/inspection";
import {
  isReadOnlyTxn,
  NO_LEASE,
  type KeyRange,
  type PutRequest,
  type RequestOp,
  type TxnRequest,
} from "@quorate/mvcc";
import {
  decodeAlarmQuery,
  decodeBatchRequest,
  decodeCompactRequest,
  decodeDeleteRangeRequest,
  decodeLeaseGrantRequest,
  decodeLeaseKeepAliveRequest,
  decodeLeaseRevokeRequest,
  decodeLeaseTimeToLiveRequest,
  decodeMessage,
  decodePutRequest,
  decodeRangeRequest,
  decodeTxnRequest,
  decodeWatchRequest,
  etcdserverpb,
  permissionOf,
  quorate,
  quotaDefinitionOf,
  rangeOf,
  saturatingNumber,
  signedId,
  unsignedId,
  v3electionpb,
  v3lockpb,
  type WireInt64,
} from "@quorate/wire";
import type { AuditedKey, AuditedRequest, KeyAction } from "./audit-entry";
import { keyTextOf } from "./key-text";

/**
 * - `write`: changes of keys and leases
 * - `read`: requests that change nothing
 * - `renew`: renewals of leases
 * - `login`: users who ask for a token
 * - `admin`: users, roles, members, alarms, snapshots and other work on the cluster
 */
export type AuditKind = "write" | "read" | "renew" | "login" | "admin";

/** How an operation appears in the audit log. Only what is named here can get into an entry. */
export interface DescribedOperation {
  readonly kind: AuditKind | ((request: Uint8Array) => AuditKind);
  /**
   * @param answer The encoded answer; `undefined` without one, or if it comes in parts.
   * @throws {DecodeError}
   */
  readonly describe?: (request: Uint8Array, answer: Uint8Array | undefined) => AuditedRequest;
  /** True: the parts of the request have entries of their own. It gets one itself only if it fails before them. */
  readonly inParts?: true;
  /** Set for a stream whose requests have entries of their own, as if it were {@link inParts}. */
  readonly streams?: "requests";
}

/** Longest name of a user, role or member in an entry, in characters. */
const NAME_CHARACTERS_MAX = 256;

interface Message<T> {
  decode(bytes: Uint8Array): T;
}

/** Describes a request by names in it. */
function named<T>(
  kind: AuditKind,
  type: Message<T>,
  details: (request: T) => Readonly<Record<string, string>>,
): DescribedOperation {
  return {
    kind,
    describe: (bytes) => ({ details: shortened(details(decodeMessage("request", type, bytes))) }),
  };
}

function shortened(details: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(
    Object.entries(details).map(([name, text]) => [
      name,
      text.length > NAME_CHARACTERS_MAX ? `${text.slice(0, NAME_CHARACTERS_MAX)}…` : text,
    ]),
  );
}

const idOf = (id: WireInt64): string => hexId(unsignedId(id));
/** The name of a lock or an election is a part of its keys. */
const nameText = (name: Uint8Array): string => keyText(name.subarray(0, NAME_CHARACTERS_MAX));

/** Every operation of the API, by its gRPC name. */
export const DESCRIBED_OPERATIONS: Readonly<Record<string, DescribedOperation>> = {
  "etcdserverpb.KV/Range": {
    kind: "read",
    describe: (bytes) => ({ keys: [auditedKey("read", decodeRangeRequest(bytes))] }),
  },
  "etcdserverpb.KV/RangeStream": {
    kind: "read",
    describe: (bytes) => ({ keys: [auditedKey("read", decodeRangeRequest(bytes))] }),
  },
  "etcdserverpb.KV/Put": {
    kind: "write",
    describe: (bytes) => ({ keys: [putKey(decodePutRequest(bytes))] }),
  },
  "etcdserverpb.KV/DeleteRange": {
    kind: "write",
    describe: (bytes, answer) => {
      const key = auditedKey("delete", decodeDeleteRangeRequest(bytes));
      if (answer === undefined) return { keys: [key] };
      const { deleted } = decodeMessage("answer", etcdserverpb.DeleteRangeResponse, answer);
      return { keys: [{ ...key, deleted: saturatingNumber(deleted) }] };
    },
  },
  "etcdserverpb.KV/Txn": {
    kind: (bytes) => (isReadOnlyTxn(decodeTxnRequest(bytes)) ? "read" : "write"),
    describe: (bytes, answer) => {
      const request = decodeTxnRequest(bytes);
      if (answer !== undefined) {
        return { keys: txnKeys(request, decodeMessage("answer", etcdserverpb.TxnResponse, answer)) };
      }
      const isOpen = request.success.length > 0 && request.failure.length > 0;
      return { keys: txnKeys(request, undefined), ...(isOpen && { details: { branch: "unknown" } }) };
    },
  },
  "etcdserverpb.KV/Compact": {
    kind: "write",
    describe: (bytes) => ({ details: { compactRevision: String(decodeCompactRequest(bytes).revision) } }),
  },
  /** Only over NATS. */
  "quorate.KV/Batch": {
    kind: "write",
    inParts: true,
    describe: (bytes) => ({
      keys: decodeBatchRequest(bytes).flatMap(({ kind, bytes: call }) => {
        return DESCRIBED_OPERATIONS[BATCH_OPERATIONS[kind]]!.describe!(call, undefined).keys ?? [];
      }),
    }),
  },

  "etcdserverpb.Watch/Watch": {
    kind: "read",
    streams: "requests",
    describe: (bytes) => {
      const request = decodeWatchRequest(bytes);
      return request.kind === "create" ? { keys: [auditedKey("watch", request.range)] } : {};
    },
  },

  "etcdserverpb.Lease/LeaseGrant": {
    kind: "write",
    describe: (bytes, answer) => {
      const { id, ttlSeconds } = decodeLeaseGrantRequest(bytes);
      const drawn =
        answer === undefined
          ? id
          : signedId(decodeMessage("answer", etcdserverpb.LeaseGrantResponse, answer).ID);
      return { lease: hexId(drawn), details: { ttlSeconds: String(ttlSeconds) } };
    },
  },
  "etcdserverpb.Lease/LeaseRevoke": {
    kind: "write",
    describe: (bytes) => ({ lease: hexId(decodeLeaseRevokeRequest(bytes).id) }),
  },
  "etcdserverpb.Lease/LeaseKeepAlive": {
    kind: "renew",
    streams: "requests",
    describe: (bytes) => ({ lease: hexId(decodeLeaseKeepAliveRequest(bytes)) }),
  },
  "etcdserverpb.Lease/LeaseTimeToLive": {
    kind: "read",
    describe: (bytes) => ({ lease: hexId(decodeLeaseTimeToLiveRequest(bytes).id) }),
  },
  "etcdserverpb.Lease/LeaseLeases": { kind: "read" },

  "etcdserverpb.Cluster/MemberAdd": named("admin", etcdserverpb.MemberAddRequest, ({ peerURLs }) => ({
    peerUrls: peerURLs.join(),
  })),
  "etcdserverpb.Cluster/MemberRemove": named("admin", etcdserverpb.MemberRemoveRequest, ({ ID }) => ({
    member: idOf(ID),
  })),
  "etcdserverpb.Cluster/MemberUpdate": named(
    "admin",
    etcdserverpb.MemberUpdateRequest,
    ({ ID, peerURLs }) => ({ member: idOf(ID), peerUrls: peerURLs.join() }),
  ),
  "etcdserverpb.Cluster/MemberList": { kind: "read" },
  "etcdserverpb.Cluster/MemberPromote": named("admin", etcdserverpb.MemberPromoteRequest, ({ ID }) => ({
    member: idOf(ID),
  })),

  "etcdserverpb.Maintenance/Alarm": {
    kind: (bytes) => (decodeAlarmQuery(bytes).action === "get" ? "read" : "admin"),
    describe: (bytes) => {
      const { action, memberID, alarm } = decodeMessage("request", etcdserverpb.AlarmRequest, bytes);
      const { AlarmAction } = etcdserverpb.AlarmRequest;
      return {
        details: {
          action: String(AlarmAction[action] ?? action),
          alarm: String(etcdserverpb.AlarmType[alarm] ?? alarm),
          member: idOf(memberID),
        },
      };
    },
  },
  "quorate.api.v1.Inspection/Overview": { kind: "read" },
  "quorate.api.v1.Inspection/Usage": { kind: "read" },
  "quorate.api.v1.Inspection/Events": { kind: "read" },
  "quorate.api.v1.Inspection/RevisionTimes": { kind: "read" },
  "quorate.api.v1.Quotas/QuotaSet": named("admin", quorate.api.v1.QuotaSetRequest, quotaDetails),
  "quorate.api.v1.Quotas/QuotaRemove": named("admin", quorate.api.v1.QuotaRemoveRequest, quotaDetails),
  "quorate.api.v1.Quotas/QuotaList": { kind: "read" },
  "etcdserverpb.Maintenance/Status": { kind: "read" },
  "etcdserverpb.Maintenance/Defragment": { kind: "admin" },
  "etcdserverpb.Maintenance/Hash": { kind: "read" },
  "etcdserverpb.Maintenance/HashKV": { kind: "read" },
  "etcdserverpb.Maintenance/Snapshot": { kind: "admin" },
  "etcdserverpb.Maintenance/MoveLeader": named("admin", etcdserverpb.MoveLeaderRequest, ({ targetID }) => ({
    member: idOf(targetID),
  })),
  "etcdserverpb.Maintenance/Downgrade": named(
    "admin",
    etcdserverpb.DowngradeRequest,
    ({ action, version }) => ({
      action: String(etcdserverpb.DowngradeRequest.DowngradeAction[action] ?? action),
      version,
    }),
  ),

  "etcdserverpb.Auth/AuthEnable": { kind: "admin" },
  "etcdserverpb.Auth/AuthDisable": { kind: "admin" },
  "quorate.api.v1.Tokens/ReplaceKey": { kind: "admin" },
  "etcdserverpb.Auth/AuthStatus": { kind: "read" },
  "etcdserverpb.Auth/Authenticate": named("login", etcdserverpb.AuthenticateRequest, ({ name }) => ({
    name,
  })),
  "etcdserverpb.Auth/UserAdd": named("admin", etcdserverpb.AuthUserAddRequest, ({ name }) => ({ name })),
  "etcdserverpb.Auth/UserGet": {
    ...named("read", etcdserverpb.AuthUserGetRequest, ({ name }) => ({ name })),
    // A hash lets its reader try passwords.
    kind: (bytes) =>
      decodeMessage("request", etcdserverpb.AuthUserGetRequest, bytes).withHashedPassword ? "admin" : "read",
  },
  "etcdserverpb.Auth/UserList": { kind: "read" },
  "etcdserverpb.Auth/UserDelete": named("admin", etcdserverpb.AuthUserDeleteRequest, ({ name }) => ({
    name,
  })),
  "etcdserverpb.Auth/UserChangePassword": named(
    "admin",
    etcdserverpb.AuthUserChangePasswordRequest,
    ({ name }) => ({ name }),
  ),
  "etcdserverpb.Auth/UserGrantRole": named(
    "admin",
    etcdserverpb.AuthUserGrantRoleRequest,
    ({ user, role }) => ({ name: user, role }),
  ),
  "etcdserverpb.Auth/UserRevokeRole": named(
    "admin",
    etcdserverpb.AuthUserRevokeRoleRequest,
    ({ name, role }) => ({ name, role }),
  ),
  "etcdserverpb.Auth/RoleAdd": named("admin", etcdserverpb.AuthRoleAddRequest, ({ name }) => ({
    role: name,
  })),
  "etcdserverpb.Auth/RoleGet": named("read", etcdserverpb.AuthRoleGetRequest, ({ role }) => ({ role })),
  "etcdserverpb.Auth/RoleList": { kind: "read" },
  "etcdserverpb.Auth/RoleDelete": named("admin", etcdserverpb.AuthRoleDeleteRequest, ({ role }) => ({
    role,
  })),
  "etcdserverpb.Auth/RoleGrantPermission": {
    kind: "admin",
    describe: (bytes) => {
      const type = etcdserverpb.AuthRoleGrantPermissionRequest;
      const { name, perm } = decodeMessage("request", type, bytes);
      if (perm == null) return { details: shortened({ role: name }) };
      const { access, key, rangeEnd } = permissionOf(perm);
      return { keys: [auditedKey("grant", { key, rangeEnd })], details: shortened({ role: name, access }) };
    },
  },
  "etcdserverpb.Auth/RoleRevokePermission": {
    kind: "admin",
    describe: (bytes) => {
      const type = etcdserverpb.AuthRoleRevokePermissionRequest;
      const { role, key, rangeEnd } = decodeMessage("request", type, bytes);
      return { keys: [auditedKey("revoke", rangeOf(key, rangeEnd))], details: shortened({ role }) };
    },
  },

  // The keys of locks and elections are in the entries of the transactions that the gateway runs for them.
  "v3lockpb.Lock/Lock": named("write", v3lockpb.LockRequest, ({ name }) => ({ name: nameText(name) })),
  "v3lockpb.Lock/Unlock": named("write", v3lockpb.UnlockRequest, ({ key }) => ({ name: nameText(key) })),
  "v3electionpb.Election/Campaign": named("write", v3electionpb.CampaignRequest, ({ name }) => ({
    name: nameText(name),
  })),
  "v3electionpb.Election/Proclaim": named("write", v3electionpb.ProclaimRequest, leaderDetails),
  "v3electionpb.Election/Leader": named("read", v3electionpb.LeaderRequest, ({ name }) => ({
    name: nameText(name),
  })),
  "v3electionpb.Election/Observe": named("read", v3electionpb.LeaderRequest, ({ name }) => ({
    name: nameText(name),
  })),
  "v3electionpb.Election/Resign": named("write", v3electionpb.ResignRequest, leaderDetails),
};

const BATCH_OPERATIONS = {
  range: "etcdserverpb.KV/Range",
  put: "etcdserverpb.KV/Put",
  "delete-range": "etcdserverpb.KV/DeleteRange",
  txn: "etcdserverpb.KV/Txn",
  compact: "etcdserverpb.KV/Compact",
} as const;

/** Returns the gRPC name of a call in a batch over NATS. */
export function batchOperation(kind: keyof typeof BATCH_OPERATIONS): string {
  return BATCH_OPERATIONS[kind];
}

function leaderDetails({
  leader,
}: {
  readonly leader?: v3electionpb.LeaderKey.$Properties | null | undefined;
}): Readonly<Record<string, string>> {
  return leader?.name == null ? {} : { name: nameText(leader.name) };
}

/** @param range Keys as etcd's requests name them. */
export function auditedKey(action: KeyAction, { key, rangeEnd }: KeyRange): AuditedKey {
  const { text, cut } = keyTextOf(key);
  const own: AuditedKey = {
    do: action,
    key: text,
    ...(cut && { keyBytes: cut.bytes, keySha256: cut.sha256 }),
  };
  if (rangeEnd === undefined || rangeEnd.length === 0) return own;
  const end = keyTextOf(rangeEnd);
  return {
    ...own,
    end: end.text,
    ...(end.cut && { endBytes: end.cut.bytes, endSha256: end.cut.sha256 }),
  };
}

function putKey({ key, lease, ignoreLease }: PutRequest): AuditedKey {
  const put = auditedKey("put", { key, rangeEnd: undefined });
  if (ignoreLease) return { ...put, keepsLease: true };
  return lease === NO_LEASE ? put : { ...put, lease: hexId(lease) };
}

type TxnResult = Pick<etcdserverpb.TxnResponse.$Properties, "succeeded" | "responses">;

/** Returns the compared keys and those of the branch that ran. Without a result, those of both branches. */
function quotaDetails(request: quorate.api.v1.QuotaSetRequest.$Properties): Record<string, string> {
  const { prefix, user, limits } = quotaDefinitionOf(request);
  return {
    ...(user === "" ? { prefix: keyTextOf(prefix).text } : { name: user }),
    ...Object.fromEntries(Object.entries(limits).map(([name, limit]) => [name, String(limit)])),
  };
}

function txnKeys({ compare, success, failure }: TxnRequest, result: TxnResult | undefined): AuditedKey[] {
  const keys = compare.map((one) => auditedKey("compare", one));
  const branch =
    result === undefined ? [...success, ...failure] : result.succeeded === true ? success : failure;
  for (const [at, operation] of branch.entries()) {
    for (const key of operationKeys(operation, result?.responses?.[at])) keys.push(key);
  }
  return keys;
}

function operationKeys(
  operation: RequestOp,
  response: etcdserverpb.ResponseOp.$Properties | undefined,
): AuditedKey[] {
  switch (operation.kind) {
    case "range":
      return [auditedKey("read", operation.request)];
    case "put":
      return [putKey(operation.request)];
    case "delete-range": {
      const key = auditedKey("delete", operation.request);
      const answer = response?.responseDeleteRange;
      return [answer == null ? key : { ...key, deleted: saturatingNumber(answer.deleted ?? 0) }];
    }
    case "txn":
      return txnKeys(operation.request, response?.responseTxn ?? undefined);
    case "none":
      return [];
  }
}
