import { assertNever, compareBytes } from "@quorate/base";
import { isEmptyRange } from "./key-ranges";
import {
  ROOT,
  type AuthChangeErrorCode,
  type AuthCommand,
  type AuthError,
  type KeyPermission,
  type Role,
  type User,
} from "./types";

/**
 * The users, the roles, and whether authentication is enabled. A state is immutable: each command creates the
 * next one.
 */
export interface AuthState {
  readonly isEnabled: boolean;
  /**
   * The auth revision. It grows when a user or role changes, when authentication is turned off, and when the
   * token key is replaced.
   */
  readonly revision: number;
  /**
   * The key, in hexadecimal, with which gateways sign tokens. The key is empty until authentication is first
   * enabled. After a restore from a backup it is empty until the first login.
   */
  readonly tokenKey: string;
  readonly users: ReadonlyMap<string, User>;
  readonly roles: ReadonlyMap<string, Role>;
}

/** The initial state: authentication is off, and there are no users or roles. */
export const INITIAL_AUTH_STATE: AuthState = {
  isEnabled: false,
  revision: 1,
  tokenKey: "",
  users: new Map(),
  roles: new Map(),
};

/**
 * Returns a number that grows with every change of the auth state. The auth revision alone is not enough,
 * because enabling authentication doesn't increase it.
 */
export function authVersionOf({ revision, isEnabled }: AuthState): number {
  return 2 * revision + Number(isEnabled);
}

/** Builds an `AuthState` from imported users and roles, which may come in any order. */
export function createAuthState(
  { isEnabled, revision, tokenKey }: Pick<AuthState, "isEnabled" | "revision" | "tokenKey">,
  users: readonly User[],
  roles: readonly Role[],
): AuthState {
  return {
    isEnabled,
    revision,
    tokenKey,
    users: sortedByName(
      new Map(users.map((user) => [user.name, { ...user, roles: [...user.roles].sort(compareNames) }])),
    ),
    roles: sortedByName(
      new Map(
        roles.map((role) => [role.name, { ...role, permissions: [...role.permissions].sort(compareRanges) }]),
      ),
    ),
  };
}

/**
 * Applies a command to the users and roles. Returns the next state (the same object if nothing changes), or
 * the error that etcd would return.
 */
export function changeAuth(state: AuthState, command: AuthCommand): AuthState | AuthError {
  const change = computeChange(state, command);
  if (typeof change === "string") return { code: change };
  return change === undefined ? state : { ...state, ...change };
}

/** The effect of a command: the changed fields, an error code, or `undefined` if nothing changes. */
type AuthChange = Partial<AuthState> | AuthChangeErrorCode | undefined;

function computeChange(state: AuthState, command: AuthCommand): AuthChange {
  switch (command.action) {
    case "enable":
      return enable(state, command.tokenKey);
    case "disable":
      return state.isEnabled ? { isEnabled: false, revision: state.revision + 1 } : undefined;
    case "set-token-key":
      return setTokenKey(state, command);
    case "user-add":
    case "user-delete":
    case "user-change-password":
    case "user-grant-role":
    case "user-revoke-role":
      return changeUser(state, command);
    case "role-add":
    case "role-delete":
    case "role-grant-permission":
    case "role-revoke-permission":
      return changeRole(state, command);
    default:
      return assertNever(command);
  }
}

function enable({ isEnabled, users }: AuthState, tokenKey: string): AuthChange {
  if (isEnabled) return undefined;
  const root = users.get(ROOT);
  if (root === undefined) return "root-user-missing";
  return root.roles.includes(ROOT) ? { isEnabled: true, tokenKey } : "root-role-missing";
}

function setTokenKey(
  state: AuthState,
  { tokenKey, replaces }: Extract<AuthCommand, { readonly action: "set-token-key" }>,
): AuthChange {
  if (!state.isEnabled) return undefined;
  if (!replaces) return state.tokenKey === "" ? { tokenKey } : undefined;
  // Members reject a token that is older than the auth revision, or older than its user's `since` (the
  // revision from which the user's tokens are valid). Raising both revisions invalidates the old tokens, even
  // at gateways that still have the old signing key.
  const revision = state.revision + 1;
  const users = [...state.users].map(([name, user]) => [name, { ...user, since: revision }] as const);
  return { tokenKey, revision, users: new Map(users) };
}

function changeUser(
  state: AuthState,
  command: Extract<AuthCommand, { readonly action: `user-${string}` }>,
): AuthChange {
  const { name } = command;
  if (command.action === "user-add") {
    if (name === "") return "user-name-empty";
    if (state.users.has(name)) return "user-exists";
    const { passwordHash, noPassword } = command;
    return withUser(state, { name, passwordHash, noPassword, roles: [], since: state.revision + 1 });
  }
  // While authentication is on, the root user must keep the root role, so that somebody can still turn
  // authentication off.
  const isProtectedRoot = state.isEnabled && name === ROOT;
  if (isProtectedRoot && command.action === "user-delete") return "invalid-auth-management";
  if (isProtectedRoot && command.action === "user-revoke-role" && command.role === ROOT)
    return "invalid-auth-management";
  const user = state.users.get(name);
  if (user === undefined) return "user-not-found";
  switch (command.action) {
    case "user-delete":
      return { revision: state.revision + 1, users: copyWithoutEntry(state.users, name) };
    case "user-change-password":
      return withUser(state, { ...user, passwordHash: command.passwordHash, since: state.revision + 1 });
    case "user-grant-role": {
      const { role } = command;
      if (role !== ROOT && !state.roles.has(role)) return "role-not-found";
      if (user.roles.includes(role)) return undefined;
      return withUser(state, { ...user, roles: [...user.roles, role].sort(compareNames) });
    }
    case "user-revoke-role":
      if (!user.roles.includes(command.role)) return "role-not-granted";
      return withUser(state, withoutRole(user, command.role));
    default:
      return assertNever(command);
  }
}

function changeRole(
  state: AuthState,
  command: Extract<AuthCommand, { readonly action: `role-${string}` }>,
): AuthChange {
  const { name } = command;
  if (command.action === "role-add") {
    if (name === "") return "role-name-empty";
    return state.roles.has(name) ? "role-exists" : withRole(state, { name, permissions: [] });
  }
  if (command.action === "role-delete" && state.isEnabled && name === ROOT) return "invalid-auth-management";
  if (command.action === "role-grant-permission") {
    if (command.permission === undefined) return "permission-not-given";
    const { permission } = command;
    if (permission.key.length === 0 || isEmptyRange(permission)) return "invalid-auth-management";
  }
  const role = state.roles.get(name);
  if (role === undefined) return "role-not-found";
  switch (command.action) {
    case "role-delete": {
      const users = [...state.users].map(([userName, user]) => [userName, withoutRole(user, name)] as const);
      return {
        revision: state.revision + 1,
        roles: copyWithoutEntry(state.roles, name),
        users: new Map(users),
      };
    }
    case "role-grant-permission": {
      const permission = command.permission!;
      const permissionsOfOtherRanges = role.permissions.filter((other) => !isSameRange(other, permission));
      return withRole(state, {
        name,
        permissions: [...permissionsOfOtherRanges, permission].sort(compareRanges),
      });
    }
    case "role-revoke-permission": {
      const permissions = role.permissions.filter((other) => !isSameRange(other, command.range));
      if (permissions.length === role.permissions.length) return "permission-not-granted";
      return withRole(state, { name, permissions });
    }
    default:
      return assertNever(command);
  }
}

function withUser({ revision, users }: AuthState, user: User): AuthChange {
  return { revision: revision + 1, users: sortedByName(new Map(users).set(user.name, user)) };
}

function withRole({ revision, roles }: AuthState, role: Role): AuthChange {
  return { revision: revision + 1, roles: sortedByName(new Map(roles).set(role.name, role)) };
}

function withoutRole(user: User, role: string): User {
  return { ...user, roles: user.roles.filter((other) => other !== role) };
}

function copyWithoutEntry<Entry>(map: ReadonlyMap<string, Entry>, name: string): ReadonlyMap<string, Entry> {
  return new Map([...map].filter(([entryName]) => entryName !== name));
}

function sortedByName<Entry>(map: ReadonlyMap<string, Entry>): ReadonlyMap<string, Entry> {
  return new Map([...map].sort(([a], [b]) => compareNames(a, b)));
}

/**
 * Compares names by UTF-16 code units. `localeCompare` is not used, because its result depends on the
 * machine.
 */
function compareNames(a: string, b: string): number {
  if (a < b) return -1;
  return a > b ? 1 : 0;
}

type Range = Pick<KeyPermission, "key" | "rangeEnd">;

function isSameRange(a: Range, b: Range): boolean {
  return compareRanges(a, b) === 0;
}

function compareRanges(a: Range, b: Range): number {
  return compareBytes(a.key, b.key) || compareBytes(rangeEndOrEmpty(a), rangeEndOrEmpty(b));
}

function rangeEndOrEmpty({ rangeEnd }: Range): Uint8Array {
  return rangeEnd ?? EMPTY_RANGE_END;
}

const EMPTY_RANGE_END = new Uint8Array(0);
