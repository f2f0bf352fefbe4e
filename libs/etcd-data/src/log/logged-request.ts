import { textOf } from "@quorate/base";
import { ProtoReader } from "./proto-reader";

/** A request in a log entry of etcd: `etcdserverpb.InternalRaftRequest`, or `etcdserverpb.Request` of the API of etcd 2. */
export type LoggedRequest =
  /** `data` is the encoded request of the client. */
  | { readonly kind: ChangeKind; readonly data: Uint8Array }
  /** A request that changes nothing, such as a read. */
  | { readonly kind: "nothing" }
  /** Name and client URLs of a member: `membershippb.ClusterMemberAttrSetRequest`. */
  | { readonly kind: "member-attributes"; readonly data: Uint8Array }
  /** etcd keeps the members under such keys, too. */
  | {
      readonly kind: "v2";
      readonly method: string;
      readonly path: string;
      readonly value: string;
    }
  /** A request that only later versions of etcd know. */
  | { readonly kind: "unknown"; readonly field: number };

/** Requests that change keys, leases, alarms, users, roles, or whether authentication is enabled. */
export type ChangeKind =
  | "put"
  | "delete-range"
  | "txn"
  | "compaction"
  | "lease-grant"
  | "lease-revoke"
  | "alarm"
  | "lease-checkpoint"
  | "auth-enable"
  | "auth-disable"
  | "user-add"
  | "user-delete"
  | "user-change-password"
  | "user-grant-role"
  | "user-revoke-role"
  | "role-add"
  | "role-delete"
  | "role-grant-permission"
  | "role-revoke-permission";

const ID = 1;
const HEADER = 100;
const V2 = 2;
const CHANGES: ReadonlyMap<number, ChangeKind> = new Map([
  [4, "put"],
  [5, "delete-range"],
  [6, "txn"],
  [7, "compaction"],
  [8, "lease-grant"],
  [9, "lease-revoke"],
  [10, "alarm"],
  [11, "lease-checkpoint"],
  [1000, "auth-enable"],
  [1011, "auth-disable"],
  [1100, "user-add"],
  [1101, "user-delete"],
  [1103, "user-change-password"],
  [1104, "user-grant-role"],
  [1105, "user-revoke-role"],
  [1200, "role-add"],
  [1201, "role-delete"],
  [1203, "role-grant-permission"],
  [1204, "role-revoke-permission"],
]);
/** Reads, logins, the cluster version of etcd and its downgrades. */
const WITHOUT_EFFECT: ReadonlySet<number> = new Set([
  3, 1012, 1013, 1102, 1106, 1107, 1202, 1300, 1302, 9900,
]);
const MEMBER_ATTRIBUTES = 1301;
/** In a request of etcd 2, this text is where other requests have a message. */
const V2_METHODS: readonly string[] = ["GET", "PUT", "POST", "DELETE", "QGET", "SYNC", "HEAD"];

/** @param data The data of a normal entry. Empty: a new leader wrote it. @throws {MalformedMessageError} */
export function decodeLoggedRequest(data: Uint8Array): LoggedRequest {
  const reader = new ProtoReader(data);
  while (reader.next()) {
    const { field } = reader;
    if (field === ID || field === HEADER) continue;
    if (field === V2) {
      const nested = reader.view();
      return v2Request(V2_METHODS.includes(textOf(nested)) ? data : nested);
    }
    const kind = CHANGES.get(field);
    if (kind !== undefined) return { kind, data: reader.view() };
    if (WITHOUT_EFFECT.has(field)) return { kind: "nothing" };
    if (field === MEMBER_ATTRIBUTES) return { kind: "member-attributes", data: reader.view() };
    return { kind: "unknown", field };
  }
  return { kind: "nothing" };
}

/** The user who sent a request, while authentication was on. */
export interface LoggedCaller {
  /** Empty: nobody had logged in. */
  readonly user: string;
  /** The auth revision by which the user had logged in. */
  readonly authRevision: number;
}

/** @param data The data of a normal entry. @throws {MalformedMessageError} */
export function decodeLoggedCaller(data: Uint8Array): LoggedCaller {
  const reader = new ProtoReader(data);
  let [user, authRevision] = ["", 0];
  while (reader.next()) {
    if (reader.field !== HEADER) continue;
    const header = new ProtoReader(reader.view());
    while (header.next()) {
      if (header.field === 2) user = textOf(header.view());
      else if (header.field === 3) authRevision = header.number();
    }
  }
  return { user, authRevision };
}

function v2Request(bytes: Uint8Array): LoggedRequest {
  const reader = new ProtoReader(bytes);
  let [method, path, value] = ["", "", ""];
  while (reader.next()) {
    if (reader.field === 2) method = textOf(reader.view());
    else if (reader.field === 3) path = textOf(reader.view());
    else if (reader.field === 4) value = textOf(reader.view());
  }
  return { kind: "v2", method, path, value };
}

/** Name and client URLs that a member has published. */
export interface EtcdMemberAttributes {
  readonly memberId: bigint;
  readonly name: string;
  readonly clientUrls: readonly string[];
}

/** @throws {MalformedMessageError} */
export function decodeMemberAttributes(data: Uint8Array): EtcdMemberAttributes {
  const reader = new ProtoReader(data);
  let memberId = 0n;
  let name = "";
  const clientUrls: string[] = [];
  while (reader.next()) {
    if (reader.field === 1) memberId = reader.id();
    else if (reader.field === 2) {
      const attributes = new ProtoReader(reader.view());
      while (attributes.next()) {
        if (attributes.field === 1) name = textOf(attributes.view());
        else if (attributes.field === 2) clientUrls.push(textOf(attributes.view()));
      }
    }
  }
  return { memberId, name, clientUrls };
}
