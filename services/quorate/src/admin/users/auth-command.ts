import { QuorateError, type ClusterAuth } from "@quorate/client";
import { Command } from "commander";
import { clusterCommand, type OutputFlags } from "../../connection/cluster-command";
import { withClient } from "../../connection/connection";
import { printAuthCall } from "./auth-call";
import { renderAuthStatus } from "./auth-output";

const ROOT = "root";
const ROOT_ROLE_MISSING = "etcdserver: root user does not have root role";
const ROLE_EXISTS = "etcdserver: role name already exists";

/** `quorate auth …`, with the commands of `etcdctl auth`. */
export function authCommand(): Command {
  return new Command("auth")
    .description("turn on and off whether requests need a user")
    .addCommand(
      clusterCommand("enable")
        .description("let only users in; there must be a user root, who gets the role root")
        .action(async (flags: OutputFlags) => {
          await withClient(flags, ({ auth }) => enable(auth));
          process.stdout.write("Authentication Enabled\n");
        }),
    )
    .addCommand(
      clusterCommand("disable")
        .description("let everybody in again; users and roles stay")
        .action(async (flags: OutputFlags) => {
          await withClient(flags, ({ auth }) => auth.disable());
          process.stdout.write("Authentication Disabled\n");
        }),
    )
    .addCommand(
      clusterCommand("replace-token-key")
        .description("sign tokens with a new key; all tokens end, and clients log in again")
        .action(async (flags: OutputFlags) => {
          await withClient(flags, ({ auth }) => auth.replaceTokenKey());
          process.stdout.write("Token key replaced\n");
        }),
    )
    .addCommand(
      clusterCommand("status")
        .description("show whether requests need a user")
        .action((flags: OutputFlags) =>
          printAuthCall(flags, (auth, options) => auth.status(options), renderAuthStatus),
        ),
    );
}

/** Like etcdctl, gives the user root its role if that is all that is missing. */
async function enable(auth: ClusterAuth): Promise<void> {
  try {
    return await auth.enable();
  } catch (error) {
    if (!isText(error, ROOT_ROLE_MISSING)) throw error;
  }
  await auth.addRole(ROOT).catch((error: unknown) => {
    if (!isText(error, ROLE_EXISTS)) throw error;
  });
  await auth.grantRole(ROOT, ROOT);
  await auth.enable();
}

function isText(error: unknown, text: string): boolean {
  return error instanceof QuorateError && error.message === text;
}
