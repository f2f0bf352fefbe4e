import type { QuorateClient } from "@quorate/client";
import { withRetries } from "../../connection/retries";
import { CommandError } from "../../terminal/command-error";
import { lacksPasswords, type ExportedUsers } from "../export/export-format";

/**
 * Checks that root and the imported users can still log in after the import has enabled authentication.
 *
 * @param withoutPasswords True if users may lack a password, because they log in with a client certificate or
 *   get a password later.
 * @throws {CommandError} The root user would be missing, or would lack the root role or a password. Or other
 *   users would lose their passwords.
 */
export async function requireUsableLogins(
  { auth }: Pick<QuorateClient, "auth">,
  exportedUsers: ExportedUsers,
  withoutPasswords: boolean,
): Promise<void> {
  const { authentication, users } = exportedUsers;
  // Only root may read the users. So if another user runs the import, it fails here, before anything is
  // written.
  const existingUserNames = await withRetries((options) => auth.users(options));
  if (!authentication || (await withRetries((options) => auth.status(options))).enabled) return;
  // The import doesn't change existing users. So if root exists in the cluster, check that user instead of
  // the file's root.
  const rootUser = existingUserNames.includes("root")
    ? {
        roles: await withRetries((options) => auth.rolesOf("root", options)),
        passwordHash: await withRetries((options) => auth.passwordHashOf("root", options)),
      }
    : users.find(({ name }) => name === "root");
  const errorPrefix = "The import would turn authentication on, but";
  if (rootUser?.roles.includes("root") !== true)
    throw new CommandError([
      `${errorPrefix} there would be no user root with the role root. Nothing was imported.`,
      "First run `quorate user add root`, if it is missing, and `quorate user grant-role root root`.",
    ]);
  if (withoutPasswords) return;
  const snapshotAdvice =
    "An export from an etcd has no passwords. To keep them, import a file of `etcdctl snapshot save`.";
  if (!rootUser.passwordHash)
    throw new CommandError([
      `${errorPrefix} root would have no password. Nothing was imported.`,
      snapshotAdvice,
      "Or first add root with a password: `quorate user add root` and `quorate user grant-role root root`.",
      "If root logs in with a client certificate, add --without-passwords.",
    ]);
  const newUserNames = users.map(({ name }) => name).filter((name) => !existingUserNames.includes(name));
  if (lacksPasswords(exportedUsers) && newUserNames.length > 0)
    throw new CommandError([
      `${errorPrefix} these users would have no password: ${newUserNames.join(", ")}. Nothing was imported.`,
      snapshotAdvice,
      "If they log in with client certificates, or get passwords later, add --without-passwords.",
    ]);
}
