import { ROOT, type AccessControl, type AuthError, type Caller } from "@quorate/auth";
import { decodeAlarmQuery, decodeMessage, etcdserverpb, type Permission } from "@quorate/protocol";
import type { RequestFailure } from "../../call/request-failure";

/** A caller, and the users and roles by which it was found. */
export interface AuthenticatedCaller {
  readonly access: AccessControl;
  /** `undefined` while authentication is off. */
  readonly caller: Caller | undefined;
}

/** How fresh the users and roles are by which a gateway checks a caller. These are methods of `AuthView`. */
export type Freshness = "known" | "applied" | "recent" | "current";

const FRESHNESS: Readonly<Record<Permission, Freshness>> = {
  anyone: "known",
  // Members check these again, with the state to which the request belongs.
  "user-at-member": "known",
  keys: "known",
  recipe: "known",
  "lease-keys": "known",
  // Operators need these most when there is no quorum.
  user: "recent",
  health: "recent",
  status: "applied",
  "last-known-root": "recent",
  // Only the gateway checks these.
  watch: "current",
  "own-user": "current",
  "own-role": "current",
  "root-to-change": "current",
  root: "current",
};

export function requiredFreshness(permission: Permission): Freshness {
  return FRESHNESS[permission];
}

/** Returns the failure as etcd sends it for an operation with this permission. */
export function failureFor(permission: Permission, failure: RequestFailure): RequestFailure {
  return permission === "recipe" ? { ...failure, indirect: true } : failure;
}

/**
 * Returns why the caller may not call an operation, or `undefined` if it may. The permission `keys` is left
 * to the members, which know the store.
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
      const type = etcdserverpb.AuthUserGetRequest;
      const { name, withHashedPassword } = decodeMessage("AuthUserGetRequest", type, request);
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
