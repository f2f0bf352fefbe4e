import type { Credentials } from "@quorate/client";
import { CommandError, usageError } from "../terminal/command-error";
import { withTerminal } from "../terminal/prompt";
import type { ConnectionFlags } from "./cluster-address";
import { shellQuote } from "../terminal/command-name";

/**
 * The environment variables for the user and the password, in order of precedence. The `ETCDCTL_*` variables
 * apply even if the command connects through a broker.
 */
const LOGIN_VARIABLES = {
  user: ["QUORATE_USER", "ETCDCTL_USER"],
  password: ["QUORATE_PASSWORD", "ETCDCTL_PASSWORD"],
} as const;

/**
 * The passwords that were typed at the prompt, by user. They are cached, because a command may connect more
 * than once.
 */
const promptedPasswords = new Map<string, Promise<string>>();

/**
 * Returns the credentials from `--user` or from the environment. As in etcdctl, `--user` may be
 * `NAME:PASSWORD`, unless the password is given separately. If there is no password, prompts for it.
 *
 * @throws {CommandError} The password is missing, and there is no terminal.
 */
export async function resolveCredentials(
  flags: Pick<ConnectionFlags, "user" | "password">,
  env: NodeJS.ProcessEnv,
  prompt: (user: string) => Promise<string> = promptPassword,
): Promise<Credentials | undefined> {
  const userText = flags.user ?? firstSetVariable(env, LOGIN_VARIABLES.user);
  if (!userText) {
    if (flags.password !== undefined) throw usageError("--password needs --user.");
    return undefined;
  }
  // A password in `--user NAME:PASSWORD` takes precedence over a password from the environment.
  const separatePassword =
    flags.password ??
    (flags.user?.includes(":") ? undefined : firstSetVariable(env, LOGIN_VARIABLES.password));
  if (separatePassword) return { user: userText, password: separatePassword };
  const colonIndex = userText.indexOf(":");
  if (colonIndex === 0) throw usageError("--user has no name before the colon.");
  if (colonIndex > 0)
    return { user: userText.slice(0, colonIndex), password: userText.slice(colonIndex + 1) };
  const password = promptedPasswords.get(userText) ?? prompt(userText);
  promptedPasswords.set(userText, password);
  return { user: userText, password: await password };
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
