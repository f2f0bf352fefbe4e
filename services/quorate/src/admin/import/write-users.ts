import { everyKey, startingAt, type KeyRange, type QuorateClient } from "@quorate/client";
import type { ExportedUsers } from "../export/export-format";
import { CALL_TIMEOUT_MS } from "../../connection/retries";

/**
 * Adds users with their old passwords, and roles. Existing ones stay as they are. Authentication is turned on last if it was on: then this
 * client may do nothing more.
 *
 * @param beforeEnabling Other work that needs the users, and the rights of this client.
 * @returns The names of those that were there already.
 */
export async function writeUsers(
  { auth }: QuorateClient,
  { authentication, users, roles }: ExportedUsers,
  beforeEnabling?: () => Promise<void>,
): Promise<readonly string[]> {
  const options = { timeoutMs: CALL_TIMEOUT_MS };
  const existingRoles = await auth.roles(options);
  const existingUsers = await auth.users(options);
  for (const { name, permissions } of roles) {
    if (existingRoles.includes(name)) continue;
    await auth.addRole(name, options);
    for (const { access, start, end } of permissions) {
      // A server shows the role root with a permission from the empty key on, which nobody has granted.
      if (name === "root" && start.length === 0) continue;
      const range = grantable(start, end);
      if (range !== undefined) await auth.grantPermission(name, access, range, options);
    }
  }
  for (const { name, passwordHash, roles: granted } of users) {
    if (existingUsers.includes(name)) continue;
    // etcd has an empty hash for a user whom no password logs in.
    await auth.addUser(name, passwordHash ? { hash: passwordHash } : undefined, options);
    for (const role of granted) await auth.grantRole(name, role, options);
  }
  await beforeEnabling?.();
  if (authentication) await auth.enable(options);
  return [
    ...roles.filter(({ name }) => existingRoles.includes(name)).map(({ name }) => `role ${name}`),
    ...users.filter(({ name }) => existingUsers.includes(name)).map(({ name }) => `user ${name}`),
  ];
}

/**
 * Earlier versions of etcd have stored ranges that begin with the empty key or hold no key. A server now refuses both.
 *
 * @returns A range with the same keys, or `undefined` if there are none.
 */
function grantable(start: Uint8Array, end: Uint8Array | undefined): KeyRange | undefined {
  if (end === undefined) return start.length > 0 ? { start } : undefined;
  const open = start.length === 0 ? everyKey() : startingAt(start);
  if (end.length === 0 || Buffer.compare(end, open.end!) === 0) return open;
  return Buffer.compare(open.start, end) < 0 ? { start: open.start, end } : undefined;
}
