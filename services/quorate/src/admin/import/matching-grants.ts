import { bytesToHex } from "@quorate/base";
import type { QuorateClient } from "@quorate/client";
import { withRetries } from "../../connection/retries";
import { CommandError } from "../../terminal/command-error";
import type { ExportedUsers } from "../export/export-format";
import { toGrantableRange } from "./write-users";

/**
 * Compares the file's users and roles with those of the same name in the cluster. An import never changes
 * these, so two differences would leave users with other rights than the file gives them:
 *
 * - A new user gets a role that has other permissions in the cluster.
 * - A user or role has only some of the file's grants, as after an interrupted import. The import doesn't add
 *   the rest, because an administrator may have revoked it.
 *
 * @throws {CommandError} There is such a difference.
 */
export async function requireMatchingGrants(
  { auth }: Pick<QuorateClient, "auth">,
  { users, roles }: ExportedUsers,
): Promise<void> {
  const existingUsers = new Set(await withRetries((options) => auth.users(options)));
  const existingRoles = new Set(await withRetries((options) => auth.roles(options)));
  const newUsers = users.filter(({ name }) => !existingUsers.has(name));
  const conflicts: string[] = [];
  // The role root allows everything, whatever its permissions and its users' other roles are.
  for (const { name, permissions } of roles.filter(
    ({ name }) => name !== "root" && existingRoles.has(name),
  )) {
    const livePermissions = await withRetries((options) => auth.permissionsOf(name, options));
    const liveGrants = comparableGrants(livePermissions.map(({ access, range }) => ({ access, ...range })));
    const fileGrants = comparableGrants(permissions);
    const newHolder = newUsers.find((user) => user.roles.includes(name));
    if (isProperSubset(liveGrants, fileGrants))
      conflicts.push(`The cluster's role ${name} lacks permissions that it has in the file.`);
    else if (newHolder !== undefined && !liveGrants.isSubsetOf(fileGrants))
      conflicts.push(
        `The cluster's role ${name} has other permissions than in the file, and the user ${newHolder.name} would get them.`,
      );
  }
  for (const user of users.filter(({ name }) => existingUsers.has(name))) {
    const liveRoles = new Set(await withRetries((options) => auth.rolesOf(user.name, options)));
    const fileRoles = new Set(user.roles);
    if (!liveRoles.has("root") && isProperSubset(liveRoles, fileRoles))
      conflicts.push(
        `The cluster's user ${user.name} lacks roles that it has in the file: ${[...fileRoles.difference(liveRoles)].join(", ")}.`,
      );
  }
  if (conflicts.length > 0)
    throw new CommandError([
      ...conflicts,
      "Nothing was imported. To get the file's grants, first delete these with `quorate role delete` or `quorate user delete`.",
      'To keep the cluster\'s grants, edit or remove the line with "users" in an export, and add --skip-hash-check.',
    ]);
}

/** Returns one string for each permission that a role has after these are granted to it in order. */
function comparableGrants(permissions: ExportedUsers["roles"][number]["permissions"]): Set<string> {
  const accessByRange = new Map<string, string>();
  for (const { access, start, end } of permissions) {
    const range = toGrantableRange(start, end);
    if (range !== undefined)
      accessByRange.set(`${bytesToHex(range.start)}-${range.end ? bytesToHex(range.end) : ""}`, access);
  }
  return new Set(accessByRange.entries().map(([range, access]) => `${access} ${range}`));
}

function isProperSubset(part: ReadonlySet<string>, whole: ReadonlySet<string>): boolean {
  return part.size < whole.size && part.isSubsetOf(whole);
}
