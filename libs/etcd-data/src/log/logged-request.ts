import { textOf } from "@quorate/base";
import { Reader } from "protobufjs/minimal";
import { decodeMessage, saturatingNumber, unsignedId } from "@quorate/protocol";
import { etcdlog } from "../../gen/log";

/** A request in a log entry of etcd: `etcdserverpb.InternalRaftRequest`, or `etcdserverpb.Request` of the API of etcd 2. */
export type LoggedRequest =
  /** `data` is the encoded request of the client. */
  | { readonly kind: ChangeKind; readonly data: Uint8Array }
  /** A request that changes nothing, such as a read. */
  | { readonly kind: "nothing" }
  /** Name and client URLs of a member: `membershippb.ClusterMemberAttrSetRequest`. */
  | { readonly kind: "member-attributes"; readonly data: Uint8Array }
  /** etcd keeps the members under such keys, too. */
  | V2Request
  /** A request that only later versions of etcd know. */
  | { readonly kind: "unknown"; readonly field: number };

/** A request of the API of etcd 2. Times are in milliseconds since 1970. */
export interface V2Request {
  readonly kind: "v2";
  readonly method: string;
  readonly path: string;
  readonly value: string;
  readonly isDirectory: boolean;
  readonly isRecursive: boolean;
  /** Changes only when the key expires. */
  readonly isRefresh: boolean;
  /** The conditions. Empty, 0 and `undefined` mean none. */
  readonly prevValue: string;
  readonly prevIndex: number;
  readonly prevExists: boolean | undefined;
  readonly expiresAt: number | undefined;
  /** The leader's time in a SYNC, by which keys expire. */
  readonly time: number;
}

/** Requests that change keys, leases, alarms, users, roles, or whether authentication is enabled. */
export type ChangeKind = (typeof CHANGES)[keyof typeof CHANGES];

/** By the field of the request. */
const CHANGES = {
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
/** In a request of etcd 2, this text is where other requests have a message. */
const V2_METHODS: readonly string[] = ["GET", "PUT", "POST", "DELETE", "QGET", "SYNC", "HEAD"];

/** @param data The data of a normal entry. Empty: a new leader wrote it. @throws {DecodeError} */
export function decodeLoggedRequest(data: Uint8Array): LoggedRequest {
  const reader = Reader.create(data);
  reader.discardUnknown = false;
  const request = decodeMessage(
    "InternalRaftRequest",
    { decode: () => etcdlog.Request.decode(reader) },
    data,
  );
  // A message has only those fields of its own that were in the bytes.
  const field = Object.keys(request).find((name) => name !== "id" && name !== "header");
  if (field === "v2") return v2Request(V2_METHODS.includes(textOf(request.v2)) ? data : request.v2);
  if (field === "memberAttributes") return { kind: "member-attributes", data: request.memberAttributes };
  if (field !== undefined && isChange(field)) return { kind: CHANGES[field], data: request[field] };
  const unknown = field === undefined ? request.$unknowns?.[0] : undefined;
  return unknown ? { kind: "unknown", field: Reader.create(unknown).uint32() >>> 3 } : { kind: "nothing" };
}

function isChange(field: string): field is keyof typeof CHANGES {
  return field in CHANGES;
}

/** The user who sent a request, while authentication was on. */
export interface LoggedCaller {
  /** Empty: nobody had logged in. */
  readonly user: string;
  /** The auth revision by which the user had logged in. */
  readonly authRevision: number;
}

/** @param data The data of a normal entry. @throws {DecodeError} */
export function decodeLoggedCaller(data: Uint8Array): LoggedCaller {
  const { header } = decodeMessage("InternalRaftRequest", etcdlog.Request, data);
  return { user: header?.user ?? "", authRevision: saturatingNumber(header?.authRevision ?? 0) };
}

function v2Request(bytes: Uint8Array): V2Request {
  const request = decodeMessage("Request", etcdlog.V2Request, bytes);
  const { method, path, value, isDirectory, isRecursive, isRefresh, prevValue } = request;
  const [expiresAt = 0, time = 0] = [request.expiration, request.time].map(
    (nanoseconds) => Number(unsignedId(nanoseconds)) / 1e6,
  );
  return {
    kind: "v2",
    method,
    path,
    value,
    isDirectory,
    isRecursive,
    isRefresh,
    prevValue,
    time,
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
