/** The name of both the superuser and the superuser role, as in etcd. */
export const ROOT = "root";

/** What a role may do with the keys of a range. */
export type Access = "read" | "write" | "read-write";

export interface KeyPermission {
  readonly access: Access;
  readonly key: Uint8Array;
  /**
   * The exclusive end of the range. `undefined` means only `key`. An empty array or a single zero byte means
   * no upper bound.
   */
  readonly rangeEnd: Uint8Array | undefined;
}

export interface Role {
  readonly name: string;
  /** The role's permissions, sorted by key and then by range end. */
  readonly permissions: readonly KeyPermission[];
}

export interface User {
  readonly name: string;
  /** A bcrypt hash; empty if nobody can log in with a password. */
  readonly passwordHash: string;
  /** The user can only log in by a client certificate. */
  readonly noPassword: boolean;
  /** The names of the user's roles, sorted. */
  readonly roles: readonly string[];
  /**
   * The auth revision from which this user's tokens are valid. It is set when the user is created, when the
   * password changes, and when the token signing key is replaced.
   */
  readonly since: number;
}

/** The sender of a request, as authenticated by its gateway. */
export interface Caller {
  /** The user name. It is empty if the sender has not logged in. */
  readonly user: string;
  /**
   * The auth revision for which the login is valid. The caller must log in again after any later change of
   * users or roles. `undefined` means that the login survives such changes.
   */
  readonly revision: number | undefined;
  /**
   * For a login with a password: the auth revision at which that password became valid (`User.since`).
   * `undefined` means that the login doesn't depend on the password.
   */
  readonly since: number | undefined;
}

/** The caller identity of the cluster's own services, whose reads need no login. */
export const SYSTEM_CALLER: Caller = { user: ROOT, revision: undefined, since: undefined };

/** A command that changes users or roles, or turns authentication on or off. */
export type AuthCommand =
  /** Turns authentication on. `tokenKey` has random bytes in hexadecimal, with which gateways sign tokens. */
  | { readonly action: "enable"; readonly tokenKey: string }
  | { readonly action: "disable" }
  /**
   * Sets the key with which gateways sign tokens. If `replaces` is false, the key is set only if the cluster
   * has no key yet.
   */
  | { readonly action: "set-token-key"; readonly tokenKey: string; readonly replaces: boolean }
  | {
      readonly action: "user-add";
      readonly name: string;
      readonly passwordHash: string;
      readonly noPassword: boolean;
    }
  | { readonly action: "user-delete"; readonly name: string }
  | { readonly action: "user-change-password"; readonly name: string; readonly passwordHash: string }
  | { readonly action: "user-grant-role"; readonly name: string; readonly role: string }
  | { readonly action: "user-revoke-role"; readonly name: string; readonly role: string }
  | { readonly action: "role-add"; readonly name: string }
  | { readonly action: "role-delete"; readonly name: string }
  | {
      readonly action: "role-grant-permission";
      readonly name: string;
      readonly permission: KeyPermission | undefined;
    }
  | {
      readonly action: "role-revoke-permission";
      readonly name: string;
      readonly range: Pick<KeyPermission, "key" | "rangeEnd">;
    };

/** The reasons for refusing a change of users or roles. */
export type AuthChangeErrorCode =
  | "root-user-missing"
  | "root-role-missing"
  | "user-name-empty"
  | "user-exists"
  | "user-not-found"
  | "role-name-empty"
  | "role-exists"
  | "role-not-found"
  | "role-not-granted"
  | "permission-not-given"
  | "permission-not-granted"
  /** The change would lock everybody out, or the permission's range is empty. */
  | "invalid-auth-management";

/** The reasons for denying a caller access. */
export type AccessErrorCode =
  /** The caller has not logged in. etcd reports this with its message for an empty user name. */
  | "user-name-empty"
  | "user-not-found"
  | "permission-denied"
  /** Users or roles have changed since the login. */
  | "auth-revision-old"
  /**
   * The user's password has changed since the login, or the user was deleted and created again with the same
   * name.
   */
  | "invalid-auth-token";

export interface AccessError {
  readonly code: AccessErrorCode;
}

export interface AuthError {
  readonly code: AuthChangeErrorCode | AccessErrorCode;
}
