import type { Credentials } from "@quorate/client";
import { CommandError, usageError } from "../terminal/command-error";
import { withTerminal } from "../terminal/prompt";
import type { ConnectionFlags } from "./cluster-address";
import { shellQuote } from "../terminal/command-name";

/**
 * The environment variables for the login, in order of precedence. Those of etcdctl apply to every cluster,
 * even one that is reached through a broker.
 */
const VARIABLES = {
  user: ["QUORATE_USER", "ETCDCTL_USER"],
  password: ["QUORATE_PASSWORD", "ETCDCTL_PASSWORD"],
} as const;

/**
 * The passwords that were typed at the prompt, by user. They are cached, because a command may connect more
 * than once.
 */
const promptedPasswords = new Map<string, Promise<string>>();

/**
 * Returns the login from `--user` or its variable. As in etcdctl, the password follows a colon in `--user`
 * unless it is given separately. If there is none, the user is prompted.
 *
 * @throws {CommandError} The password is missing, and there is no terminal.
 */
export async function resolveCredentials(
  flags: Pick<ConnectionFlags, "user" | "password">,
  env: NodeJS.ProcessEnv,
  prompt: (user: string) => Promise<string> = promptPassword,
): Promise<Credentials | undefined> {
  const text = flags.user ?? firstSetVariable(env, VARIABLES.user);
  if (!text) {
    if (flags.password !== undefined) throw usageError("--password needs --user.");
    return undefined;
  }
  // A password in `--user NAME:PASSWORD` takes precedence over the variable.
  const separatePassword =
    flags.password ?? (flags.user?.includes(":") ? undefined : firstSetVariable(env, VARIABLES.password));
  if (separatePassword) return { user: text, password: separatePassword };
  const colon = text.indexOf(":");
  if (colon === 0) throw usageError("--user has no name before the colon.");
  if (colon > 0) return { user: text.slice(0, colon), password: text.slice(colon + 1) };
  const password = promptedPasswords.get(text) ?? prompt(text);
  promptedPasswords.set(text, password);
  return { user: text, password: await password };
}

function firstSetVariable(env: NodeJS.ProcessEnv, names: readonly string[]): string | undefined {
  return names.map((name) => env[name]).find(Boolean);
}

async function promptPassword(user: string): Promise<string> {
  const password = await withTerminal((terminal) => terminal.promptSecret("Password: "));
  if (password !== undefined) return password;
  throw new CommandError(
    `The password of ${user} is missing, and there is no terminal to ask for it. Give --user ${shellQuote(user)}:PASSWORD, --password or QUORATE_PASSWORD.`,
    2,
  );
}
