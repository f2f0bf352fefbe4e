import { ROOT, type AccessControl, type AuthError, type Caller } from "@quorate/auth";
import { decodeAlarmQuery, decodeMessage, etcdserverpb } from "@quorate/wire";
import type { RequestFailure } from "../../call/request-failure";

/** A caller, and the users and roles by which it was found. */
export interface LoggedIn {
  readonly access: AccessControl;
  /** `undefined` while authentication is off. */
  readonly caller: Caller | undefined;
}

/**
 * The users who may call an operation while authentication is on, as in etcd. The role root may call all of them.
 *
 * - `anyone`: callers without a token too
 * - `user`: every user
 * - `health`: the same, and also a caller with a token for health, which needs no leader
 * - `user-at-member`: the same for a write, which members check
 * - `keys`: a user who may read or write the keys that the request names. Members check this
 * - `recipe`: the same for locks and elections, whose errors have no gRPC code of their own
 * - `watch`: every caller may open the stream, and each watch in it is checked by itself
 * - `lease-keys`: a user who may read or write the keys that are attached to the lease. Members check the keys
 * - `own-user`, `own-role`: a user who asks about himself, or about a role that he has
 * - `root-to-change`: every user may read, only root may change
 * - `root`: nobody else
 */
export type Permission =
  | "anyone"
  | "user"
  | "health"
  | "user-at-member"
  | "keys"
  | "recipe"
  | "watch"
  | "lease-keys"
  | "own-user"
  | "own-role"
  | "root-to-change"
  | "root";

/** How fresh the users and roles are by which a gateway checks a caller. These are methods of `AuthView`. */
export type Freshness = "known" | "recent" | "current";

const FRESHNESS: Readonly<Record<Permission, Freshness>> = {
  anyone: "known",
  // Members check these again, with the state to which the request belongs.
  "user-at-member": "known",
  keys: "known",
  recipe: "known",
  "lease-keys": "known",
  // Operators need these most when there is no majority.
  user: "recent",
  health: "recent",
  // Only the gateway checks these.
  watch: "current",
  "own-user": "current",
  "own-role": "current",
  "root-to-change": "current",
  root: "current",
};

export function freshnessOf(permission: Permission): Freshness {
  return FRESHNESS[permission];
}

/** Returns the failure as etcd sends it for an operation with this permission. */
export function failureFor(permission: Permission, failure: RequestFailure): RequestFailure {
  return permission === "recipe" ? { ...failure, indirect: true } : failure;
}

/** Returns why the caller may not call an operation. `keys` are left to the members, which know the store. */
export function refusalOf(
  permission: Permission,
  request: Uint8Array,
  { access, caller }: LoggedIn,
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
    case "user-at-member":
      return access.refusalOfUser(caller);
    case "root":
      return access.refusalOfRoot(caller);
    case "root-to-change":
      return decodeAlarmQuery(request).action === "get"
        ? access.refusalOfUser(caller)
        : access.refusalOfRoot(caller);
    case "own-user": {
      const type = etcdserverpb.AuthUserGetRequest;
      const { name, withHashedPassword } = decodeMessage("AuthUserGetRequest", type, request);
      return caller !== undefined && caller.user !== "" && caller.user === name && !withHashedPassword
        ? access.refusalOfUser(caller)
        : access.refusalOfRoot(caller);
    }
    case "own-role": {
      const { role } = decodeMessage("AuthRoleGetRequest", etcdserverpb.AuthRoleGetRequest, request);
      const own = access.state.users.get(caller?.user ?? "")?.roles ?? [];
      return role !== ROOT && own.includes(role)
        ? access.refusalOfUser(caller)
        : access.refusalOfRoot(caller);
    }
  }
}
