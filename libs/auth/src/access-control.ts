import type { AuthState } from "./auth-state";
import { KeyRanges } from "./key-ranges";
import { ROOT, type AccessError, type AccessErrorCode, type Caller, type KeyPermission } from "./types";

type KeyRange = Pick<KeyPermission, "key" | "rangeEnd">;

/** Checks a caller's permissions (RBAC) against one immutable state of users and roles. */
export class AccessControl {
  /** The readable and writable key ranges of each user, computed at the user's first request. */
  readonly #rangesByUser = new Map<string, { readonly readable: KeyRanges; readonly writable: KeyRanges }>();

  constructor(readonly state: AuthState) {}

  /**
   * Checks that the caller is logged in as an existing user. Returns the error, or `undefined` if the login
   * is valid or authentication is off.
   */
  checkUser(caller: Caller | undefined): AccessError | undefined {
    return this.#check(caller, "user-not-found", () => true);
  }

  /** Checks that the caller has the role root. Returns the error, or `undefined` if access is allowed. */
  checkRoot(caller: Caller | undefined): AccessError | undefined {
    return this.#check(caller, "user-not-found", (user) => this.#isRoot(user));
  }

  /**
   * Checks that the caller may read every key of the range. Returns the error, or `undefined` if access is
   * allowed.
   */
  checkRead(caller: Caller | undefined, range: KeyRange): AccessError | undefined {
    return this.#checkKeyAccess(caller, (user) => this.#permittedRanges(user).readable.covers(range));
  }

  /**
   * Checks that the caller may write every key of the range. Returns the error, or `undefined` if access is
   * allowed.
   */
  checkWrite(caller: Caller | undefined, range: KeyRange): AccessError | undefined {
    return this.#checkKeyAccess(caller, (user) => this.#permittedRanges(user).writable.covers(range));
  }

  #checkKeyAccess(caller: Caller | undefined, isAllowed: (user: string) => boolean): AccessError | undefined {
    return this.#check(caller, "permission-denied", (user) => this.#isRoot(user) || isAllowed(user));
  }

  /**
   * Checks the caller's login, and then its permission. The checks run in the same order as in etcd, so
   * clients get the same error.
   */
  #check(
    caller: Caller | undefined,
    errorCodeForUnknownUser: AccessErrorCode,
    isAllowed: (user: string) => boolean,
  ): AccessError | undefined {
    const { isEnabled, revision, users } = this.state;
    if (!isEnabled) return undefined;
    if (caller === undefined || caller.user === "") return { code: "user-name-empty" };
    if (caller.revision !== undefined && caller.revision < revision) return { code: "auth-revision-old" };
    const user = users.get(caller.user);
    if (user === undefined) return { code: errorCodeForUnknownUser };
    if (caller.since !== undefined && caller.since !== user.since) return { code: "invalid-auth-token" };
    return isAllowed(caller.user) ? undefined : { code: "permission-denied" };
  }

  #isRoot(user: string): boolean {
    return this.state.users.get(user)!.roles.includes(ROOT);
  }

  #permittedRanges(user: string): { readonly readable: KeyRanges; readonly writable: KeyRanges } {
    let ranges = this.#rangesByUser.get(user);
    if (ranges === undefined) {
      const { users, roles } = this.state;
      const permissions = users.get(user)!.roles.flatMap((role) => roles.get(role)?.permissions ?? []);
      ranges = {
        readable: new KeyRanges(permissions.filter(({ access }) => access !== "write")),
        writable: new KeyRanges(permissions.filter(({ access }) => access !== "read")),
      };
      this.#rangesByUser.set(user, ranges);
    }
    return ranges;
  }
}
