import type { AccessControl } from "./access-control";
import type { AuthState } from "./auth-state";
import type { AccessErrorCode, Caller, KeyPermission } from "./types";

type KeyRange = Pick<KeyPermission, "key" | "rangeEnd">;

interface Watcher {
  readonly user: string;
  /** `since` of the user at the last check. `undefined`: a certificate names the user. */
  readonly since: number | undefined;
  /** The auth revision of the last check. `undefined`: a simple token names `since`, so a new password ends its watches. */
  readonly checkedAt: number | undefined;
}

/**
 * Decides what the sender of one stream may watch, for gateways and fan-outs alike. A new watch needs a login that still holds. An open
 * one outlives its login, as in etcd, and ends only when its user may no longer read.
 */
export class WatchRights {
  #watcher: Watcher | undefined;

  /** @param identify Returns who sends the stream, or why its token is refused now. Called only while authentication is on. */
  constructor(private readonly identify: (access: AccessControl) => Caller | AccessErrorCode) {}

  /** Returns the user whose watchers these are. `undefined`: authentication is off, or the login doesn't hold. */
  userUnder(access: AccessControl): string | undefined {
    if (!access.state.isEnabled) return undefined;
    const caller = this.#watcher ?? this.identify(access);
    return typeof caller === "string" ? undefined : caller.user;
  }

  /** Returns why the sender may not begin to watch all of these ranges. `access` must be as fresh as a linearizable read. */
  refusalOfNew(access: AccessControl, ranges: readonly KeyRange[]): AccessErrorCode | undefined {
    const { state } = access;
    if (!state.isEnabled) return undefined;
    const caller = this.identify(access);
    if (typeof caller === "string") return caller;
    const isCertified = caller.since === undefined && caller.revision === undefined;
    const since = isCertified ? undefined : state.users.get(caller.user)?.since;
    this.#watcher = {
      user: caller.user,
      since,
      checkedAt: caller.since === undefined ? state.revision : undefined,
    };
    return refusalOfRanges(access, caller, ranges);
  }

  /** Returns why the sender may no longer watch all of these ranges. Must be called after each change of users and roles. */
  refusalOfOpen(access: AccessControl, ranges: readonly KeyRange[]): AccessErrorCode | undefined {
    if (!access.state.isEnabled) return undefined;
    // The watches began while authentication was off.
    if (this.#watcher === undefined) return this.refusalOfNew(access, ranges);
    const { user, since } = (this.#watcher = followed(this.#watcher, access.state));
    return refusalOfRanges(access, { user, since, revision: undefined }, ranges);
  }
}

/**
 * Follows a change of the password under a JSON Web Token. A new user of the same name also has a new `since`, and must not inherit the watches. It takes a
 * revision before that one to delete the old user, and one after it to grant a role.
 */
function followed(watcher: Watcher, { users, revision }: AuthState): Watcher {
  const since = users.get(watcher.user)?.since;
  if (watcher.since === undefined || watcher.checkedAt === undefined || since === undefined) return watcher;
  const isSameUser =
    since === watcher.since ||
    since === watcher.checkedAt + 1 ||
    (since === revision && users.get(watcher.user)!.roles.length > 0);
  return isSameUser ? { ...watcher, since, checkedAt: revision } : watcher;
}

function refusalOfRanges(
  access: AccessControl,
  caller: Caller,
  ranges: readonly KeyRange[],
): AccessErrorCode | undefined {
  if (ranges.length === 0) return access.refusalOfUser(caller)?.code;
  for (const range of ranges) {
    const refusal = access.refusalOfRead(caller, range);
    if (refusal !== undefined) return refusal.code;
  }
  return undefined;
}
