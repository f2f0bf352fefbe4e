import { Command, Option } from "commander";
import { usageError, CommandError } from "../../terminal/command-error";
import { clusterCommand, type OutputFlags } from "../../connection/cluster-command";
import { withClient } from "../../connection/connection";
import { parseOutputFormat, textLine } from "../../output/output-format";
import { renderNames, renderRole, renderUser, printAuthChange } from "./auth-output";
import { printCall, withHeader } from "../../connection/printed-call";
import { withTerminal } from "../../terminal/prompt";
import { argToBytes } from "../../terminal/arg-bytes";
import { inputLines } from "../../client/standard-input";

interface PasswordFlags extends OutputFlags {
  readonly interactive?: boolean;
}

/** `quorate user …`, with the commands of `etcdctl user`. */
export function userCommand(): Command {
  return new Command("user")
    .description("manage users, and the roles that they have")
    .addCommand(addUserCommand())
    .addCommand(
      clusterCommand("delete")
        .description("delete a user")
        .argument("<user>")
        .action((user: string, flags: OutputFlags) =>
          printAuthChange(flags, `User ${user} deleted`, (auth, options) => auth.removeUser(user, options)),
        ),
    )
    .addCommand(getUserCommand())
    .addCommand(
      clusterCommand("list")
        .description("list the users")
        .action((flags: OutputFlags) =>
          printCall(
            flags,
            ({ auth }, options) => auth.users(options),
            (names, format, header) => renderNames("users", names, format, header),
          ),
        ),
    )
    .addCommand(passwordCommand())
    .addCommand(
      clusterCommand("grant-role")
        .description("give a user a role")
        .argument("<user>")
        .argument("<role>")
        .action((user: string, role: string, flags: OutputFlags) =>
          printAuthChange(flags, `Role ${role} is granted to user ${user}`, (auth, options) =>
            auth.grantRole(user, role, options),
          ),
        ),
    )
    .addCommand(
      clusterCommand("revoke-role")
        .description("take a role from a user")
        .argument("<user>")
        .argument("<role>")
        .action((user: string, role: string, flags: OutputFlags) =>
          printAuthChange(flags, `Role ${role} is revoked from user ${user}`, (auth, options) =>
            auth.revokeRole(user, role, options),
          ),
        ),
    );
}

function addUserCommand(): Command {
  interface AddUserFlags extends PasswordFlags {
    readonly newUserPassword?: string;
    readonly noPassword?: boolean;
  }
  const noPasswordOption = new Option(
    "--no-password",
    "the user can log in only with a client certificate (mTLS)",
  );
  // Commander would treat `--no-password` as the negation of `--password`. But `--password` is unrelated: it
  // is the password of the user who runs the command.
  noPasswordOption.negate = false;
  return addInteractiveOptions(clusterCommand("add"))
    .description("add a user; the password is asked for if it is missing")
    .argument("<user>", "NAME or NAME:PASSWORD")
    .option("--new-user-password <password>", "password of the new user")
    .addOption(noPasswordOption)
    .action(async (userArgument: string, flags: AddUserFlags) => {
      const { user, password } = await resolveNewUser(userArgument, flags);
      await printAuthChange(flags, `User ${user} created`, (auth, options) =>
        auth.addUser(user, password, options),
      );
    });

  async function resolveNewUser(
    userArgument: string,
    { newUserPassword, noPassword: hasNoPassword = false, interactive = true }: AddUserFlags,
  ): Promise<{ readonly user: string; readonly password: string | undefined }> {
    if (hasNoPassword) return { user: userArgument, password: undefined };
    if (newUserPassword) return { user: userArgument, password: newUserPassword };
    const colonIndex = userArgument.indexOf(":");
    if (colonIndex === 0) throw usageError("There is no name before the colon.");
    if (colonIndex > 0)
      return { user: userArgument.slice(0, colonIndex), password: userArgument.slice(colonIndex + 1) };
    return { user: userArgument, password: await readNewPassword(userArgument, interactive) };
  }
}

function getUserCommand(): Command {
  return clusterCommand("get")
    .description("show the roles of a user")
    .argument("<user>")
    .option("--detail", "show what the roles may do")
    .action(async (user: string, flags: OutputFlags & { readonly detail?: boolean }) => {
      if (flags.detail === true) return printRolesOf(user, flags);
      await printCall(
        flags,
        ({ auth }, options) => auth.rolesOf(user, options),
        (roles, format, header) => renderUser(user, roles, format, header),
      );
    });
}

async function printRolesOf(user: string, flags: OutputFlags): Promise<void> {
  const format = parseOutputFormat(flags.writeOut);
  const renderedRoles = await withClient(flags, async ({ auth }) => {
    const roleNames = await auth.rolesOf(user);
    return await Promise.all(
      roleNames.map(async (role) => {
        const { result, header } = await withHeader((options) => auth.permissionsOf(role, options));
        return [textLine(""), renderRole(role, result, format, header)];
      }),
    );
  });
  process.stdout.write(Buffer.concat([textLine(`User: ${user}`), ...renderedRoles.flat()]));
}

function passwordCommand(): Command {
  return addInteractiveOptions(clusterCommand("passwd"))
    .description("change the password of a user, which ends the user's logins")
    .argument("<user>")
    .action(async (user: string, flags: PasswordFlags) => {
      const password = await readNewPassword(user, flags.interactive ?? true);
      await printAuthChange(flags, "Password updated", (auth, options) =>
        auth.changePassword(user, password, options),
      );
    });
}

function addInteractiveOptions(command: Command): Command {
  return command
    .addOption(new Option("--interactive").hideHelp())
    .option("--no-interactive", "read the new password from standard input, like --interactive=false");
}

/**
 * Reads the new password of a user. In interactive mode the password is typed twice. Otherwise it is the
 * first line of standard input.
 *
 * @throws {CommandError} The password is empty, the two typed passwords differ, or there is no terminal.
 */
async function readNewPassword(user: string, isInteractive: boolean): Promise<string> {
  const password = isInteractive ? await promptPasswordTwice(user) : await readFirstLine();
  if (password === "") throw usageError("The new password is empty.");
  return password;
}

async function promptPasswordTwice(user: string): Promise<string> {
  const typedPasswords = await withTerminal(async (terminal) => {
    const firstEntry = await terminal.promptSecret(`Password of ${user}: `);
    return [firstEntry, await terminal.promptSecret(`Type password of ${user} again for confirmation: `)];
  });
  if (typedPasswords === undefined)
    throw new CommandError(
      "There is no terminal to ask for the new password. Give it on standard input, with --interactive=false.",
      2,
    );
  const [firstEntry = "", secondEntry] = typedPasswords;
  if (firstEntry !== secondEntry) throw usageError("The two passwords are different.");
  return firstEntry;
}

const PASSWORD_LINE_BYTES_MAX = 64 * 1024;

async function readFirstLine(): Promise<string> {
  // As in Node's readline, a CR ends the line too, and bytes that aren't UTF-8 are replaced.
  for await (const line of inputLines(PASSWORD_LINE_BYTES_MAX))
    return Buffer.from(argToBytes(line)).toString().split("\r")[0]!;
  return "";
}
