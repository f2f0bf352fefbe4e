import type { QuorateClient } from "@quorate/client";
import { withRetries } from "../../connection/retries";
import { CommandError } from "../../terminal/command-error";
import type { ExportedUsers } from "../export/export-format";

/**
 * Checks that somebody can still administer the cluster after the import has turned authentication on.
 *
 * @param rootByCertificate Root logs in with a client certificate, and so needs no password.
 * @throws {CommandError} Root would be missing, or lack its role or a password.
 */
export async function requireUsableRoot(
  { auth }: Pick<QuorateClient, "auth">,
  { authentication, users }: ExportedUsers,
  rootByCertificate: boolean,
): Promise<void> {
  // Only root may read the users, so this also fails early for another user.
  const existing = await withRetries((options) => auth.users(options));
  if (!authentication || (await withRetries((options) => auth.status(options))).enabled) return;
  // A user that exists stays as it is.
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
  if (!root.passwordHash && !rootByCertificate)
    throw new CommandError([
      `${refusal} root would have no password. Nothing was imported.`,
      "An export from an etcd has no passwords. To keep them, import a file of `etcdctl snapshot save`.",
      "Or first add root with a password: `quorate user add root` and `quorate user grant-role root root`.",
      "If root logs in with a client certificate, add --root-by-certificate.",
    ]);
}
