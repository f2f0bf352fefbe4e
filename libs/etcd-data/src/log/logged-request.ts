import { decodeUtf8 } from "@quorate/base";
import { Reader } from "protobufjs/minimal";
import { decodeMessage, saturatingNumber, unsignedId } from "@quorate/protocol";
import { etcdlog } from "../../gen/log";

/**
 * The request in an entry of etcd's Raft log: an `etcdserverpb.InternalRaftRequest`, or an
 * `etcdserverpb.Request` of the etcd v2 API.
 */
export type LoggedRequest =
  /** A request that changes data. `data` is the client's encoded request. */
  | { readonly kind: ChangeKind; readonly data: Uint8Array }
  /** A request that changes nothing, such as a read. */
  | { readonly kind: "nothing" }
  /** Name and client URLs of a member: `membershippb.ClusterMemberAttrSetRequest`. */
  | { readonly kind: "member-attributes"; readonly data: Uint8Array }
  /** A request of the etcd v2 API. etcd also stores its membership under v2 keys. */
  | V2Request
  /** A request that only later versions of etcd know. `field` is its protobuf field number. */
  | { readonly kind: "unknown"; readonly field: number };

/** A request of the API of etcd 2. Times are in milliseconds since 1970. */
export interface V2Request {
  readonly kind: "v2";
  /** The HTTP-style method, such as "PUT" or "SYNC". */
  readonly method: string;
  /** The v2 key, which looks like a file path. */
  readonly path: string;
  readonly value: string;
  readonly isDirectory: boolean;
  readonly isRecursive: boolean;
  /** True if the request changes only the key's expiry time. */
  readonly isRefresh: boolean;
  /** The preconditions of a compare-and-swap. An empty string, 0 and `undefined` mean no condition. */
  readonly prevValue: string;
  readonly prevIndex: number;
  readonly prevExists: boolean | undefined;
  readonly expiresAt: number | undefined;
  /**
   * The leader's clock time. It is used by a SYNC request, which deletes the keys that have expired by this
   * time.
   */
  readonly time: number;
}

/** Requests that change keys, leases, alarms, users, roles, or whether authentication is enabled. */
export type ChangeKind = (typeof CHANGE_KINDS)[keyof typeof CHANGE_KINDS];

/** The kind of each change, by its field name in `InternalRaftRequest`. */
const CHANGE_KINDS = {
  put: "put",
  deleteRange: "delete-range",
  txn: "txn",
  compaction: "compaction",
  leaseGrant: "lease-grant",
  leaseRevoke: "lease-revoke",
  alarm: "alarm",
  leaseCheckpoint: "lease-checkpoint",
  authEnable: "auth-enable",
  authDisable: "auth-disable",
  userAdd: "user-add",
  userDelete: "user-delete",
  userChangePassword: "user-change-password",
  userGrantRole: "user-grant-role",
  userRevokeRole: "user-revoke-role",
  roleAdd: "role-add",
  roleDelete: "role-delete",
  roleGrantPermission: "role-grant-permission",
  roleRevokePermission: "role-revoke-permission",
} as const satisfies Partial<Record<keyof etcdlog.Request, string>>;
/**
 * The methods of the etcd v2 API. They identify a v2 request that isn't wrapped in an `InternalRaftRequest`.
 * Both messages use the same protobuf field: the v2 request for its method string, and the wrapper for a
 * nested message.
 */
const V2_METHODS: readonly string[] = ["GET", "PUT", "POST", "DELETE", "QGET", "SYNC", "HEAD"];

/**
 * Decodes the request in a normal log entry.
 *
 * @param data The entry's data, which is empty in the no-op entry of a new leader.
 * @throws {DecodeError}
 */
export function decodeLoggedRequest(data: Uint8Array): LoggedRequest {
  const reader = Reader.create(data);
  reader.discardUnknown = false;
  const request = decodeMessage(
    "InternalRaftRequest",
    { decode: () => etcdlog.Request.decode(reader) },
    data,
  );
  // A decoded message has own properties only for the fields that were present in the bytes.
  const requestFieldName = Object.keys(request).find((name) => name !== "id" && name !== "header");
  if (requestFieldName === "v2")
    return decodeV2Request(V2_METHODS.includes(decodeUtf8(request.v2)) ? data : request.v2);
  if (requestFieldName === "memberAttributes")
    return { kind: "member-attributes", data: request.memberAttributes };
  if (requestFieldName !== undefined && isChangeField(requestFieldName))
    return { kind: CHANGE_KINDS[requestFieldName], data: request[requestFieldName] };
  const unknownField = requestFieldName === undefined ? request.$unknowns?.[0] : undefined;
  return unknownField
    ? { kind: "unknown", field: Reader.create(unknownField).uint32() >>> 3 }
    : { kind: "nothing" };
}

function isChangeField(field: string): field is keyof typeof CHANGE_KINDS {
  return field in CHANGE_KINDS;
}

/** The user who sent a request in etcd's log. etcd records the user only while authentication is enabled. */
export interface LoggedCaller {
  /** The user name, or an empty string if the sender had not logged in. */
  readonly user: string;
  /** The revision of etcd's auth store at the time when the user logged in. */
  readonly authRevision: number;
}

/**
 * Decodes the sender of the request in a normal log entry.
 *
 * @param data The entry's data.
 * @throws {DecodeError}
 */
export function decodeLoggedCaller(data: Uint8Array): LoggedCaller {
  const { header } = decodeMessage("InternalRaftRequest", etcdlog.Request, data);
  return { user: header?.user ?? "", authRevision: saturatingNumber(header?.authRevision ?? 0) };
}

function decodeV2Request(bytes: Uint8Array): V2Request {
  const request = decodeMessage("Request", etcdlog.V2Request, bytes);
  const { method, path, value, isDirectory, isRecursive, isRefresh, prevValue } = request;
  const toMilliseconds = (nanoseconds: typeof request.time): number => Number(unsignedId(nanoseconds)) / 1e6;
  const expiresAt = toMilliseconds(request.expiration);
  const leaderTimeMs = toMilliseconds(request.time);
  return {
    kind: "v2",
    method,
    path,
    value,
    isDirectory,
    isRecursive,
    isRefresh,
    prevValue,
    time: leaderTimeMs,
    prevIndex: saturatingNumber(request.prevIndex),
    prevExists: Object.hasOwn(request, "prevExists") ? request.prevExists : undefined,
    expiresAt: expiresAt === 0 ? undefined : expiresAt,
  };
}

/** Name and client URLs that a member has published. */
export interface EtcdMemberAttributes {
  readonly memberId: bigint;
  readonly name: string;
  readonly clientUrls: readonly string[];
}

/** @throws {DecodeError} */
export function decodeMemberAttributes(data: Uint8Array): EtcdMemberAttributes {
  const { memberId, attributes } = decodeMessage("MemberAttributes", etcdlog.MemberAttributes, data);
  return {
    memberId: unsignedId(memberId),
    name: attributes?.name ?? "",
    clientUrls: attributes?.clientUrls ?? [],
  };
}
