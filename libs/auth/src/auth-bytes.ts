import { bytesToHex, decodeUtf8, utf8 } from "@quorate/base";
import type { AuthState } from "./auth-state";
import type { Access, KeyPermission, Role, User } from "./types";

/**
 * The stored form of users and roles. The form is JSON, so that an operator can read it with any tool. Keys
 * are in hexadecimal.
 */
interface StoredAuth {
  readonly format: number;
  readonly enabled: boolean;
  /** The auth revision, which counts the changes of users and roles. */
  readonly revision: number;
  /** The key with which gateways sign tokens, in hexadecimal. */
  readonly tokenKey: string;
  readonly users: readonly User[];
  readonly roles: readonly {
    readonly name: string;
    /** Each permission is a tuple of the access, the key and, for a range of keys, the range end. */
    readonly permissions: readonly (readonly [Access, string] | readonly [Access, string, string])[];
  }[];
}

/** The newest format version of the stored users and roles that this build can read. */
export const AUTH_FORMAT = 1;

/** Encodes users and roles as JSON. The encoding is deterministic: equal states give equal bytes. */
export function encodeAuth({ isEnabled, revision, tokenKey, users, roles }: AuthState): Uint8Array {
  const stored: StoredAuth = {
    format: AUTH_FORMAT,
    enabled: isEnabled,
    revision,
    tokenKey,
    users: [...users.values()].map(({ name, passwordHash, noPassword, roles, since }) => ({
      name,
      passwordHash,
      noPassword,
      roles,
      since,
    })),
    roles: [...roles.values()].map(({ name, permissions }) => ({
      name,
      permissions: permissions.map(({ access, key, rangeEnd }) =>
        rangeEnd === undefined
          ? ([access, bytesToHex(key)] as const)
          : ([access, bytesToHex(key), bytesToHex(rangeEnd)] as const),
      ),
    })),
  };
  return utf8(JSON.stringify(stored));
}

/**
 * Decodes what `encodeAuth` wrote.
 *
 * @throws {SyntaxError} The bytes are not JSON.
 */
export function decodeAuth(bytes: Uint8Array): AuthState & { readonly format: number } {
  const { format, enabled, revision, tokenKey, users, roles } = JSON.parse(decodeUtf8(bytes)) as StoredAuth;
  return {
    format,
    isEnabled: enabled,
    revision,
    tokenKey,
    users: new Map(users.map((user) => [user.name, user])),
    roles: new Map(
      roles.map(({ name, permissions }): [string, Role] => [
        name,
        { name, permissions: permissions.map(([access, key, end]) => decodePermission(access, key, end)) },
      ]),
    ),
  };
}

function decodePermission(access: Access, key: string, rangeEnd: string | undefined): KeyPermission {
  return {
    access,
    key: decodeHex(key),
    rangeEnd: rangeEnd === undefined ? undefined : decodeHex(rangeEnd),
  };
}

function decodeHex(text: string): Uint8Array {
  return new Uint8Array(Buffer.from(text, "hex"));
}
