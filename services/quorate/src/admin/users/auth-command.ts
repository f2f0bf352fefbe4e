import { QuorateError, type ClusterAuth, type Failure } from "@quorate/client";
import { Command } from "commander";
import { clusterCommand, type OutputFlags } from "../../connection/cluster-command";
import { withClient } from "../../connection/connection";
import { renderAuthStatus } from "./auth-output";
import { printCall } from "../../connection/printed-call";

const ROOT_NAME = "root";

/** `quorate auth …`, with the commands of `etcdctl auth`. */
export function authCommand(): Command {
  return new Command("auth")
    .description("turn authentication on or off")
    .addCommand(
      authChangeCommand("enable", "Authentication Enabled", enableAuth).description(
        "turn authentication on; there must be a user root, who gets the role root",
      ),
    )
    .addCommand(
      authChangeCommand("disable", "Authentication Disabled", (auth) => auth.disable()).description(
        "turn authentication off; users and roles stay",
      ),
    )
    .addCommand(
      authChangeCommand("replace-token-key", "Token key replaced", (auth) =>
        auth.replaceTokenKey(),
      ).description("sign tokens with a new key; all tokens become invalid, and clients log in again"),
    )
    .addCommand(
      clusterCommand("status")
        .description("show whether authentication is on")
        .action((flags: OutputFlags) =>
          printCall(flags, ({ auth }, options) => auth.status(options), renderAuthStatus),
        ),
    );
}

/**
 * Builds a command that changes the authentication settings.
 *
 * @param successMessage Printed in every format, as etcdctl does.
 */
function authChangeCommand(
  name: string,
  successMessage: string,
  change: (auth: ClusterAuth) => Promise<unknown>,
): Command {
  return clusterCommand(name).action(async (flags: OutputFlags) => {
    await withClient(flags, ({ auth }) => change(auth));
    process.stdout.write(`${successMessage}\n`);
  });
}

/**
 * Enables authentication. If that fails only because the user `root` lacks the role `root`, grants the role
 * and tries again, as etcdctl does.
 */
async function enableAuth(auth: ClusterAuth): Promise<void> {
  try {
    return await auth.enable();
  } catch (error) {
    if (!isFailure(error, "root-role-missing")) throw error;
  }
  await auth.addRole(ROOT_NAME).catch((error: unknown) => {
    if (!isFailure(error, "role-exists")) throw error;
  });
  await auth.grantRole(ROOT_NAME, ROOT_NAME);
  await auth.enable();
}

function isFailure(error: unknown, failure: Failure): boolean {
  return error instanceof QuorateError && error.failure === failure;
}
