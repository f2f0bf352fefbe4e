import { assertNever } from "@quorate/base";
import type { Access, AuthCommand, Caller, KeyPermission } from "@quorate/auth";
import type { LeaseId } from "@quorate/lease";
import {
  authpb,
  toSafeCounter,
  DecodeError,
  decodeMessage,
  quorate,
  signedId,
  wireId,
} from "@quorate/protocol";

const wire = quorate.internal.v1;
const { READ, WRITE, READWRITE } = authpb.Permission.Type;

type WireAuthCommand = quorate.internal.v1.AuthCommand.$Properties;

/**
 * A cache of encoded callers (the users that send requests). It works by object identity, because a gateway
 * uses the same `Caller` object for all requests with the same auth token.
 */
const encodedCallers = new WeakMap<Caller, Uint8Array>();

export function encodeCaller(caller: Caller): Uint8Array {
  let bytes = encodedCallers.get(caller);
  if (bytes === undefined) {
    // The bytes are copied, because the protobuf encoder may write into a shared buffer.
    bytes = new Uint8Array(wire.Caller.encode(callerToWire(caller)).finish());
    encodedCallers.set(caller, bytes);
  }
  return bytes;
}

export function callerToWire({ user, revision, since }: Caller): quorate.internal.v1.Caller.$Properties {
  return { user, revision: revision ?? 0, since: since ?? 0 };
}

/** @throws {DecodeError} */
export function callerFromWire(message: quorate.internal.v1.Caller.$Properties): Caller {
  const revision = toSafeCounter(message.revision, "revision");
  const passwordAuthRevision = toSafeCounter(message.since, "since");
  return {
    user: message.user ?? "",
    revision: revision || undefined,
    since: passwordAuthRevision || undefined,
  };
}

export function encodeAuthCommand(command: AuthCommand): Uint8Array {
  return wire.AuthCommand.encode(commandToWire(command)).finish();
}

/** @throws {DecodeError} */
export function decodeAuthCommand(bytes: Uint8Array): AuthCommand {
  const message = decodeMessage("AuthCommand", wire.AuthCommand, bytes);
  if (message.enable) return { action: "enable", tokenKey: message.enable.tokenKey ?? "" };
  if (message.disable) return { action: "disable" };
  if (message.setTokenKey) {
    const { tokenKey, replaces } = message.setTokenKey;
    return { action: "set-token-key", tokenKey: tokenKey ?? "", replaces: replaces ?? false };
  }
  if (message.userAdd) {
    const { name, hashedPassword, options } = message.userAdd;
    return {
      action: "user-add",
      name: name ?? "",
      passwordHash: hashedPassword ?? "",
      noPassword: options?.noPassword ?? false,
    };
  }
  if (message.userDelete) return { action: "user-delete", name: message.userDelete.name ?? "" };
  if (message.userChangePassword) {
    const { name, hashedPassword } = message.userChangePassword;
    return { action: "user-change-password", name: name ?? "", passwordHash: hashedPassword ?? "" };
  }
  if (message.userGrantRole) {
    const { user, role } = message.userGrantRole;
    return { action: "user-grant-role", name: user ?? "", role: role ?? "" };
  }
  if (message.userRevokeRole) {
    const { name, role } = message.userRevokeRole;
    return { action: "user-revoke-role", name: name ?? "", role: role ?? "" };
  }
  if (message.roleAdd) return { action: "role-add", name: message.roleAdd.name ?? "" };
  if (message.roleDelete) return { action: "role-delete", name: message.roleDelete.role ?? "" };
  if (message.roleGrantPermission) {
    const { name, perm } = message.roleGrantPermission;
    return {
      action: "role-grant-permission",
      name: name ?? "",
      permission: perm ? permissionFromWire(perm) : undefined,
    };
  }
  if (message.roleRevokePermission) {
    const { role, key, rangeEnd } = message.roleRevokePermission;
    return { action: "role-revoke-permission", name: role ?? "", range: keyRangeFromWire(key, rangeEnd) };
  }
  throw new DecodeError("AuthCommand", "its kind is not known", { unknownKind: true });
}

function commandToWire(command: AuthCommand): WireAuthCommand {
  const { action } = command;
  switch (action) {
    case "enable":
      return { enable: { tokenKey: command.tokenKey } };
    case "disable":
      return { disable: {} };
    case "set-token-key":
      return { setTokenKey: { tokenKey: command.tokenKey, replaces: command.replaces } };
    case "user-add": {
      const { name, passwordHash: hashedPassword, noPassword } = command;
      return { userAdd: { name, hashedPassword, options: { noPassword } } };
    }
    case "user-delete":
      return { userDelete: { name: command.name } };
    case "user-change-password":
      return { userChangePassword: { name: command.name, hashedPassword: command.passwordHash } };
    case "user-grant-role":
      return { userGrantRole: { user: command.name, role: command.role } };
    case "user-revoke-role":
      return { userRevokeRole: { name: command.name, role: command.role } };
    case "role-add":
      return { roleAdd: { name: command.name } };
    case "role-delete":
      return { roleDelete: { role: command.name } };
    case "role-grant-permission": {
      const { name, permission } = command;
      return { roleGrantPermission: permission ? { name, perm: permissionToWire(permission) } : { name } };
    }
    case "role-revoke-permission": {
      const { key, rangeEnd } = command.range;
      return { roleRevokePermission: { role: command.name, key, ...(rangeEnd && { rangeEnd }) } };
    }
    default:
      return assertNever(action);
  }
}

export function permissionToWire({ access, key, rangeEnd }: KeyPermission): authpb.Permission.$Properties {
  return { permType: PERMISSION_TYPE_BY_ACCESS[access], key, ...(rangeEnd && { rangeEnd }) };
}

/**
 * Converts a permission from its protobuf form. An unknown permission type is rejected, because this release
 * could not enforce it.
 *
 * @throws {DecodeError}
 */
export function permissionFromWire({
  permType,
  key,
  rangeEnd,
}: authpb.Permission.$Properties): KeyPermission {
  const access = ACCESS_BY_PERMISSION_TYPE.get(permType ?? READ);
  if (access === undefined) throw new DecodeError("Permission", `its type ${permType} is not known`);
  return { access, ...keyRangeFromWire(key, rangeEnd) };
}

/** Converts a key range from its protobuf form. As in etcd, an empty range end means a single key. */
export function keyRangeFromWire(
  key: Uint8Array | null | undefined,
  rangeEnd: Uint8Array | null | undefined,
): Pick<KeyPermission, "key" | "rangeEnd"> {
  // The bytes are copied, because the auth state keeps them after the message's buffer is gone.
  return {
    key: new Uint8Array(key ?? []),
    rangeEnd: rangeEnd?.length ? new Uint8Array(rangeEnd) : undefined,
  };
}

const PERMISSION_TYPE_BY_ACCESS: Readonly<Record<Access, authpb.Permission.Type>> = {
  read: READ,
  write: WRITE,
  "read-write": READWRITE,
};
const ACCESS_BY_PERMISSION_TYPE: ReadonlyMap<number, Access> = new Map(
  Object.entries(PERMISSION_TYPE_BY_ACCESS).map(([access, permissionType]) => [
    permissionType,
    access as Access,
  ]),
);

/** A query whether the caller may read, or write, all keys that are attached to a lease. */
export interface LeaseAccess {
  readonly id: LeaseId;
  readonly access: "read" | "write";
}

export function encodeLeaseAccess({ id, access }: LeaseAccess): Uint8Array {
  return wire.LeaseAccess.encode({ lease: wireId(id), write: access === "write" }).finish();
}

/** @throws {DecodeError} */
export function decodeLeaseAccess(bytes: Uint8Array): LeaseAccess {
  const { lease, write } = decodeMessage("LeaseAccess", wire.LeaseAccess, bytes);
  return { id: signedId(lease) as LeaseId, access: write ? "write" : "read" };
}
