import { createAuthState, type AuthState, type Role, type User } from "@quorate/auth";
import { compareBytes, readUint64, decodeUtf8, utf8, writeUint64 } from "@quorate/base";
import { authpb, decodeMessage } from "@quorate/protocol";
import { permissionFromWire, permissionToWire } from "./auth";

interface EtcdRow {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/**
 * The auth state as etcd stores it in bbolt: the rows of the three buckets for auth settings, users and
 * roles, each ordered by key.
 */
export interface EtcdAuthRows {
  readonly auth: readonly EtcdRow[];
  readonly users: readonly EtcdRow[];
  readonly roles: readonly EtcdRow[];
}

const AUTH_ENABLED_KEY = utf8("authEnabled");
const AUTH_REVISION_KEY = utf8("authRevision");
/**
 * The auth revision of an etcd cluster that has no users yet. This value is also assumed for very old etcd
 * databases, which store no auth revision.
 */
const FIRST_AUTH_REVISION = 1;

export function encodeEtcdAuth({ isEnabled, revision, users, roles }: AuthState): EtcdAuthRows {
  const revisionBytes = new Uint8Array(8);
  writeUint64(revisionBytes, 0, revision);
  return {
    auth: [
      { key: AUTH_ENABLED_KEY, value: Uint8Array.of(Number(isEnabled)) },
      { key: AUTH_REVISION_KEY, value: revisionBytes },
    ],
    users: sortedByKey([...users.values()].map(encodeUserRow)),
    roles: sortedByKey([...roles.values()].map(encodeRoleRow)),
  };
}

/**
 * Converts etcd's auth rows to the users and roles of a new cluster.
 *
 * @param tokenKey The key for the new cluster's auth tokens. Tokens that etcd has issued become invalid.
 * @throws {DecodeError}
 */
export function decodeEtcdAuth(rows: EtcdAuthRows, tokenKey: string): AuthState {
  const authValuesByKey = new Map(rows.auth.map(({ key, value }) => [decodeUtf8(key), value]));
  const isEnabled = authValuesByKey.get(decodeUtf8(AUTH_ENABLED_KEY))?.[0] === 1;
  const revisionBytes = authValuesByKey.get(decodeUtf8(AUTH_REVISION_KEY));
  const revision = Math.max(
    FIRST_AUTH_REVISION,
    revisionBytes?.length === 8 ? readUint64(revisionBytes, 0) : FIRST_AUTH_REVISION,
  );
  return createAuthState(
    { isEnabled, revision, tokenKey: isEnabled ? tokenKey : "" },
    rows.users.map(({ value }) => decodeUser(value, revision)),
    rows.roles.map(({ value }) => decodeRole(value)),
  );
}

function encodeUserRow({ name, passwordHash, roles, noPassword }: User): EtcdRow {
  const key = utf8(name);
  const value = authpb.User.encode({
    name: key,
    password: utf8(passwordHash),
    roles: [...roles],
    options: { noPassword },
  }).finish();
  return { key, value };
}

function encodeRoleRow({ name, permissions }: Role): EtcdRow {
  const key = utf8(name);
  const wirePermissions = permissions.map(permissionToWire);
  return { key, value: authpb.Role.encode({ name: key, keyPermission: wirePermissions }).finish() };
}

function decodeUser(bytes: Uint8Array, passwordAuthRevision: number): User {
  const { name, password, roles, options } = decodeMessage("User", authpb.User, bytes);
  return {
    name: decodeUtf8(name),
    passwordHash: decodeUtf8(password),
    noPassword: options?.noPassword ?? false,
    roles: [...roles],
    since: passwordAuthRevision,
  };
}

function decodeRole(bytes: Uint8Array): Role {
  const { name, keyPermission } = decodeMessage("Role", authpb.Role, bytes);
  return { name: decodeUtf8(name), permissions: keyPermission.map(permissionFromWire) };
}

function sortedByKey(rows: readonly EtcdRow[]): readonly EtcdRow[] {
  return [...rows].sort((left, right) => compareBytes(left.key, right.key));
}
