import { everyKey, startingAt, type KeyRange, type QuorateClient } from "@quorate/client";
import type { ExportedUsers } from "../export/export-format";
import { CALL_TIMEOUT_MS } from "../../connection/retries";

/**
 * Adds the exported roles, and the exported users with their password hashes. Existing users and roles aren't
 * changed. If the export had authentication enabled, it is enabled last, because this client may have no
 * permissions afterwards.
 *
 * @param beforeEnabling Other work that needs both the new users and this client's current permissions.
 * @returns The names of the users and roles that existed already.
 */
export async function writeUsers(
  { auth }: QuorateClient,
  { authentication, users, roles }: ExportedUsers,
  beforeEnabling?: () => Promise<void>,
): Promise<readonly string[]> {
  const callOptions = { timeoutMs: CALL_TIMEOUT_MS };
  const existingRoles = await auth.roles(callOptions);
  const existingUsers = await auth.users(callOptions);
  for (const { name, permissions } of roles) {
    if (existingRoles.includes(name)) continue;
    await auth.addRole(name, callOptions);
    for (const { access, start, end } of permissions) {
      // The server reports an implicit permission for the root role, with a range that starts at the empty
      // key. That permission must not be granted explicitly.
      if (name === "root" && start.length === 0) continue;
      const range = toGrantableRange(start, end);
      if (range !== undefined) await auth.grantPermission(name, access, range, callOptions);
    }
  }
  for (const { name, passwordHash, roles: grantedRoles } of users) {
    if (existingUsers.includes(name)) continue;
    // etcd stores an empty hash for a user who can't log in with a password.
    await auth.addUser(name, passwordHash ? { hash: passwordHash } : undefined, callOptions);
    for (const role of grantedRoles) await auth.grantRole(name, role, callOptions);
  }
  await beforeEnabling?.();
  if (authentication) await auth.enable(callOptions);
  return [
    ...roles.filter(({ name }) => existingRoles.includes(name)).map(({ name }) => `role ${name}`),
    ...users.filter(({ name }) => existingUsers.includes(name)).map(({ name }) => `user ${name}`),
  ];
}

/**
 * Converts a permission's key range into a range that the server accepts. Older etcd versions stored ranges
 * that start at the empty key or contain no key, and current servers reject both.
 *
 * @returns An equivalent range, or `undefined` if the range contains no key.
 */
export function toGrantableRange(start: Uint8Array, end: Uint8Array | undefined): KeyRange | undefined {
  if (end === undefined) return start.length > 0 ? { start } : undefined;
  const openEndedRange = start.length === 0 ? everyKey() : startingAt(start);
  if (end.length === 0 || Buffer.compare(end, openEndedRange.end!) === 0) return openEndedRange;
  return Buffer.compare(openEndedRange.start, end) < 0 ? { start: openEndedRange.start, end } : undefined;
}
