import type { QuorateClient } from "@quorate/client";
import { withRetries } from "../../connection/retries";
import { CommandError } from "../../terminal/command-error";
import { lacksPasswords, type ExportedUsers } from "../export/export-format";

/**
 * Checks that root and the imported users can still log in after the import has turned authentication on.
 *
 * @param withoutPasswords Users without a password log in with a client certificate, or get a password later.
 * @throws {CommandError} Root would be missing, or lack its role or a password. Or other users would lose
 *   their passwords.
 */
export async function requireUsableLogins(
  { auth }: Pick<QuorateClient, "auth">,
  exported: ExportedUsers,
  withoutPasswords: boolean,
): Promise<void> {
  const { authentication, users } = exported;
  // Only root may read the users, so this also fails early for another user.
  const existing = await withRetries((options) => auth.users(options));
  if (!authentication || (await withRetries((options) => auth.status(options))).enabled) return;
  // An existing user isn't changed by the import, so an existing root is what counts.
  const root = existing.includes("root")
    ? {
        roles: await withRetries((options) => auth.rolesOf("root", options)),
        passwordHash: await withRetries((options) => auth.passwordHashOf("root", options)),
      }
    : users.find(({ name }) => name === "root");
  const refusal = "The import would turn authentication on, but";
  if (root?.roles.includes("root") !== true)
    throw new CommandError([
      `${refusal} there would be no user root with the role root. Nothing was imported.`,
      "First run `quorate user add root`, if it is missing, and `quorate user grant-role root root`.",
    ]);
  if (withoutPasswords) return;
  const snapshotAdvice =
    "An export from an etcd has no passwords. To keep them, import a file of `etcdctl snapshot save`.";
  if (!root.passwordHash)
    throw new CommandError([
      `${refusal} root would have no password. Nothing was imported.`,
      snapshotAdvice,
      "Or first add root with a password: `quorate user add root` and `quorate user grant-role root root`.",
      "If root logs in with a client certificate, add --without-passwords.",
    ]);
  const lockedOut = users.map(({ name }) => name).filter((name) => !existing.includes(name));
  if (lacksPasswords(exported) && lockedOut.length > 0)
    throw new CommandError([
      `${refusal} these users would have no password: ${lockedOut.join(", ")}. Nothing was imported.`,
      snapshotAdvice,
      "If they log in with client certificates, or get passwords later, add --without-passwords.",
    ]);
}
