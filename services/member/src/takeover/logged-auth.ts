import type { ChangeKind, LoggedCaller } from "@quorate/etcd-data";
import { generateTokenKey } from "@quorate/tokens";
import type { Command } from "@quorate/state-machine";
import { permissionFromWire, keyRangeFromWire } from "@quorate/wire";
import { hashSync } from "bcryptjs";
import { decodeMessage, etcdserverpb } from "@quorate/protocol";

type Caller = NonNullable<Command["caller"]>;
type AuthCommand = Extract<Command, { readonly kind: "auth" }>["request"];

/** The bcrypt cost factor (work factor) for hashing passwords from etcd's log. It is etcd's default. */
const BCRYPT_COST = 10;

/**
 * Converts a request from etcd's log to the equivalent auth command of Quorate.
 *
 * @returns `undefined` if the request doesn't change authentication, users or roles.
 * @throws {DecodeError} The request is malformed.
 */
export function authCommandOf(kind: ChangeKind, data: Uint8Array): AuthCommand | undefined {
  const pb = etcdserverpb;
  switch (kind) {
    case "auth-enable":
      return { action: "enable", tokenKey: generateTokenKey() };
    case "auth-disable":
      return { action: "disable" };
    case "user-add": {
      const request = decodeMessage("AuthUserAddRequest", pb.AuthUserAddRequest, data);
      const noPassword = request.options?.noPassword ?? false;
      const passwordHash = noPassword ? "" : passwordHashOf(request);
      return { action: "user-add", name: request.name, noPassword, passwordHash };
    }
    case "user-delete": {
      const { name } = decodeMessage("AuthUserDeleteRequest", pb.AuthUserDeleteRequest, data);
      return { action: "user-delete", name };
    }
    case "user-change-password": {
      const messageType = pb.AuthUserChangePasswordRequest;
      const request = decodeMessage("AuthUserChangePasswordRequest", messageType, data);
      // After a change to an empty password, the user can't log in with any password. An empty hash has that
      // effect.
      const isPasswordEmpty = request.password === "" && request.hashedPassword === "";
      return {
        action: "user-change-password",
        name: request.name,
        passwordHash: isPasswordEmpty ? "" : passwordHashOf(request),
      };
    }
    case "user-grant-role": {
      const { user, role } = decodeMessage("AuthUserGrantRoleRequest", pb.AuthUserGrantRoleRequest, data);
      return { action: "user-grant-role", name: user, role };
    }
    case "user-revoke-role": {
      const { name, role } = decodeMessage("AuthUserRevokeRoleRequest", pb.AuthUserRevokeRoleRequest, data);
      return { action: "user-revoke-role", name, role };
    }
    case "role-add": {
      const { name } = decodeMessage("AuthRoleAddRequest", pb.AuthRoleAddRequest, data);
      return { action: "role-add", name };
    }
    case "role-delete": {
      const { role } = decodeMessage("AuthRoleDeleteRequest", pb.AuthRoleDeleteRequest, data);
      return { action: "role-delete", name: role };
    }
    case "role-grant-permission": {
      const messageType = pb.AuthRoleGrantPermissionRequest;
      const { name, perm } = decodeMessage("AuthRoleGrantPermissionRequest", messageType, data);
      return {
        action: "role-grant-permission",
        name,
        permission: perm ? permissionFromWire(perm) : undefined,
      };
    }
    case "role-revoke-permission": {
      const messageType = pb.AuthRoleRevokePermissionRequest;
      const { role, key, rangeEnd } = decodeMessage("AuthRoleRevokePermissionRequest", messageType, data);
      return { action: "role-revoke-permission", name: role, range: keyRangeFromWire(key, rangeEnd) };
    }
    default:
      return undefined;
  }
}

/**
 * Returns the user on whose behalf a request from etcd's log is applied. The user matters because etcd logs
 * some requests, and then refuses them for lack of permission when it applies them. Quorate must refuse the
 * same requests. etcd makes that check only for the kinds of request listed below, so all other requests run
 * as root.
 */
export function callerOf(kind: Command["kind"], { user, authRevision }: LoggedCaller): Caller {
  const since = undefined;
  switch (kind) {
    case "put":
    case "delete-range":
    case "txn":
    case "lease-revoke":
      return { user, revision: authRevision, since };
    case "auth":
      return { user, revision: undefined, since };
    default:
      return { user: "root", revision: undefined, since };
  }
}

/**
 * Returns the bcrypt hash for a logged password. etcd 3.4 logs the password itself, and later versions log
 * its hash in base64.
 */
function passwordHashOf({ password, hashedPassword }: Record<"password" | "hashedPassword", string>): string {
  return hashedPassword === ""
    ? hashSync(password, BCRYPT_COST)
    : Buffer.from(hashedPassword, "base64").toString();
}
