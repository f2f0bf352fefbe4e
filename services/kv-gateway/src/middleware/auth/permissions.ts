import { ROOT, type AccessControl, type AuthError, type Caller } from "@quorate/auth";
import { decodeAlarmQuery, decodeMessage, etcdserverpb, type Permission } from "@quorate/protocol";
import type { RequestFailure } from "../../call/request-failure";

/** An authenticated caller, with the users and roles that were used to authenticate it. */
export interface AuthenticatedCaller {
  readonly access: AccessControl;
  /** `undefined` while authentication is off. */
  readonly caller: Caller | undefined;
}

/**
 * How fresh the users and roles must be for a permission check, from the cached state ("known") to a
 * linearizable read ("current"). Each value is the name of an `AuthView` method.
 */
export type Freshness = "known" | "applied" | "recent" | "current";

const FRESHNESS_BY_PERMISSION: Readonly<Record<Permission, Freshness>> = {
  anyone: "known",
  // The cached state is enough for these permissions, because the member that executes the request checks
  // them again.
  "user-at-member": "known",
  keys: "known",
  recipe: "known",
  "lease-keys": "known",
  // Operations with these permissions must also work without a quorum, when operators need them most.
  user: "recent",
  health: "recent",
  status: "applied",
  "last-known-root": "recent",
  // Only the gateway checks these permissions, so it needs a linearizable read.
  watch: "current",
  "own-user": "current",
  "own-role": "current",
  "root-to-change": "current",
  root: "current",
};

export function requiredFreshness(permission: Permission): Freshness {
  return FRESHNESS_BY_PERMISSION[permission];
}

/**
 * Adapts a failure to what etcd would send for an operation with this permission. Locks and elections (the
 * permission "recipe") lose the failure's status code.
 */
export function failureFor(permission: Permission, failure: RequestFailure): RequestFailure {
  return permission === "recipe" ? { ...failure, indirect: true } : failure;
}

/**
 * Returns why the caller may not call an operation, or `undefined` if it may. For the permission `keys`, only
 * the user is checked here. The members check the access to each key.
 */
export function checkPermission(
  permission: Permission,
  request: Uint8Array,
  { access, caller }: AuthenticatedCaller,
): AuthError | undefined {
  switch (permission) {
    case "anyone":
    case "watch":
      return undefined;
    case "keys":
    case "recipe":
    case "lease-keys":
    case "user":
    case "health":
    case "status":
    case "user-at-member":
      return access.checkUser(caller);
    case "root":
    case "last-known-root":
      return access.checkRoot(caller);
    case "root-to-change":
      return decodeAlarmQuery(request).action === "get" ? access.checkUser(caller) : access.checkRoot(caller);
    case "own-user": {
      const requestDecoder = etcdserverpb.AuthUserGetRequest;
      const { name, withHashedPassword } = decodeMessage("AuthUserGetRequest", requestDecoder, request);
      return caller !== undefined && caller.user !== "" && caller.user === name && !withHashedPassword
        ? access.checkUser(caller)
        : access.checkRoot(caller);
    }
    case "own-role": {
      const { role } = decodeMessage("AuthRoleGetRequest", etcdserverpb.AuthRoleGetRequest, request);
      const callerRoles = access.state.users.get(caller?.user ?? "")?.roles ?? [];
      return role !== ROOT && callerRoles.includes(role)
        ? access.checkUser(caller)
        : access.checkRoot(caller);
    }
  }
}
