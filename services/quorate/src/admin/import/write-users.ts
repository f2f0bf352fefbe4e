import type { QuorateClient } from "@quorate/client";
import type { ExportedUsers } from "../export/export-format";
import { CALL_TIMEOUT_MS } from "../../connection/retries";

/**
 * Adds users with their old passwords, and roles. Existing ones stay as they are. Authentication is turned on last if it was on: then this
 * client may do nothing more.
 *
 * @returns The names of those that were there already.
 */
export async function writeUsers(
  { auth }: QuorateClient,
  { authentication, users, roles }: ExportedUsers,
): Promise<readonly string[]> {
  const options = { timeoutMs: CALL_TIMEOUT_MS };
  const [existingRoles, existingUsers] = [await auth.roles(options), await auth.users(options)];
  for (const { name, permissions } of roles) {
    if (existingRoles.includes(name)) continue;
    await auth.addRole(name, options);
    for (const { access, start, end } of permissions)
      await auth.grantPermission(name, access, { start, ...(end && { end }) }, options);
  }
  for (const { name, passwordHash, roles: granted } of users) {
    if (existingUsers.includes(name)) continue;
    // etcd has an empty hash for a user whom no password logs in.
    await auth.addUser(name, passwordHash ? { hash: passwordHash } : undefined, options);
    for (const role of granted) await auth.grantRole(name, role, options);
  }
  if (authentication) await auth.enable(options);
  return [
    ...roles.filter(({ name }) => existingRoles.includes(name)).map(({ name }) => `role ${name}`),
    ...users.filter(({ name }) => existingUsers.includes(name)).map(({ name }) => `user ${name}`),
  ];
}
