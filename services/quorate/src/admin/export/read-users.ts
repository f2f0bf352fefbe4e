import { AccessError, type QuorateClient } from "@quorate/client";
import { withRetries } from "../../connection/retries";
import type { ExportedUsers } from "./export-format";
import { isQuorate } from "./server-kind";

/**
 * Reads all users with their password hashes, and all roles.
 *
 * @returns `undefined` if there are none, or if this user isn't root.
 */
export async function readUsers(client: QuorateClient): Promise<ExportedUsers | undefined> {
  const { auth } = client;
  try {
    const { enabled: isAuthEnabled } = await withRetries((options) => auth.status(options));
    const users: ExportedUsers["users"] = [];
    for (const name of await withRetries((options) => auth.users(options))) {
      const passwordHash = await withRetries((options) => auth.passwordHashOf(name, options));
      const roles = await withRetries((options) => auth.rolesOf(name, options));
      users.push({ name, roles, passwordHash });
    }
    const roles: ExportedUsers["roles"] = [];
    for (const name of await withRetries((options) => auth.roles(options))) {
      const permissions = await withRetries((options) => auth.permissionsOf(name, options));
      roles.push({
        name,
        permissions: permissions.map(({ access, range: { start, end } }) => ({ access, start, end })),
      });
    }
    if (users.length + roles.length === 0) return undefined;
    return { authentication: isAuthEnabled, knowsPasswords: await isQuorate(client), users, roles };
  } catch (error) {
    if (!(error instanceof AccessError) || error.reason !== "permission-denied") throw error;
    process.stderr.write("Users and roles are left out, because only root may read them.\n");
    return undefined;
  }
}
