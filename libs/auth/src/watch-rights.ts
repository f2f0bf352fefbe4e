import type { AccessControl } from "./access-control";
import type { AuthState } from "./auth-state";
import type { AccessErrorCode, Caller, KeyPermission } from "./types";

type KeyRange = Pick<KeyPermission, "key" | "rangeEnd">;

/** The login under which the watches of one watch stream were opened. */
interface WatchLogin {
  readonly user: string;
  /**
   * The auth revision at which the user's password became valid (`User.since`), as of the last check.
   * `undefined` if a client certificate identifies the user.
   */
  readonly since: number | undefined;
  /**
   * The auth revision at the last permission check. It is `undefined` for etcd's "simple" tokens. Such a
   * token is tied to the password, so a password change ends its watches.
   */
  readonly checkedRevision: number | undefined;
}

/**
 * Authorizes the watches of one watch stream, in gateways and in watch fan-out processes. A new watch needs a
 * login that is still valid. An open watch outlives its login, as in etcd, and ends only when its user loses
 * the read permission.
 */
export class WatchRights {
  /**
   * The login that was recorded for the stream's watches. `undefined` until a watch is checked while
   * authentication is on.
   */
  #login: WatchLogin | undefined;

  /**
   * @param identifyCaller Returns the stream's caller, or the reason why its token is now refused. It is
   *   called only while authentication is on.
   */
  constructor(private readonly identifyCaller: (access: AccessControl) => Caller | AccessErrorCode) {}

  /**
   * Returns the user who owns the stream's watches, or `undefined` if authentication is off or the login is
   * invalid.
   */
  currentUser(access: AccessControl): string | undefined {
    if (!access.state.isEnabled) return undefined;
    const caller = this.#login ?? this.identifyCaller(access);
    return typeof caller === "string" ? undefined : caller.user;
  }

  /**
   * Checks that the stream's caller may start to watch all of these ranges, and returns the error code if
   * not. The users and roles in `access` must be as up to date as a linearizable read.
   */
  checkNewWatch(access: AccessControl, ranges: readonly KeyRange[]): AccessErrorCode | undefined {
    const { state } = access;
    if (!state.isEnabled) return undefined;
    const caller = this.identifyCaller(access);
    if (typeof caller === "string") return caller;
    const usesCertificate = caller.since === undefined && caller.revision === undefined;
    const passwordRevision = usesCertificate ? undefined : state.users.get(caller.user)?.since;
    this.#login = {
      user: caller.user,
      since: passwordRevision,
      checkedRevision: caller.since === undefined ? state.revision : undefined,
    };
    return checkReadRanges(access, caller, ranges);
  }

  /**
   * Checks that the sender may still watch all of these ranges, and returns the error code if not. It must be
   * called after each change of users and roles.
   */
  checkOpenWatch(access: AccessControl, ranges: readonly KeyRange[]): AccessErrorCode | undefined {
    if (!access.state.isEnabled) return undefined;
    // No login is recorded if the watches began while authentication was off. They are then checked like new
    // watches.
    if (this.#login === undefined) return this.checkNewWatch(access, ranges);
    this.#login = followPasswordChange(this.#login, access.state);
    const { user, since } = this.#login;
    return checkReadRanges(access, { user, since, revision: undefined }, ranges);
  }
}

/**
 * Updates the login after a password change, so that watches opened with a JSON Web Token stay open.
 *
 * A password change gives the user a new `since` revision. So does deleting and re-creating the user, but
 * then the new user must not inherit the watches. The two cases can be told apart because re-creation takes
 * two more auth revisions: one before `since` (to delete the old user) and one after it (to grant a role).
 */
function followPasswordChange(login: WatchLogin, { users, revision }: AuthState): WatchLogin {
  const since = users.get(login.user)?.since;
  if (login.since === undefined || login.checkedRevision === undefined || since === undefined) return login;
  const isSameUser =
    since === login.since ||
    since === login.checkedRevision + 1 ||
    (since === revision && users.get(login.user)!.roles.length > 0);
  return isSameUser ? { ...login, since, checkedRevision: revision } : login;
}

function checkReadRanges(
  access: AccessControl,
  caller: Caller,
  ranges: readonly KeyRange[],
): AccessErrorCode | undefined {
  if (ranges.length === 0) return access.checkUser(caller)?.code;
  for (const range of ranges) {
    const refusal = access.checkRead(caller, range);
    if (refusal !== undefined) return refusal.code;
  }
  return undefined;
}
