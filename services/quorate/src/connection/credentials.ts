import type { Credentials } from "@quorate/client";
import { CommandError, usageError } from "../terminal/command-error";
import { withTerminal } from "../terminal/prompt";
import type { ConnectionFlags } from "./cluster-address";
import { shellWord } from "../terminal/command-name";

/** Ours come first. Those of etcdctl count for every cluster, too, also one that is reached through a broker. */
const VARIABLES = {
  user: ["QUORATE_USER", "ETCDCTL_USER"],
  password: ["QUORATE_PASSWORD", "ETCDCTL_PASSWORD"],
} as const;

/** Passwords that were typed. A command may connect more than once. */
const typed = new Map<string, Promise<string>>();

/**
 * Returns the user of `--user` or its variable. As in etcdctl, `--user` has the password behind a colon unless it is given apart.
 * If there is none, it is asked for.
 *
 * @throws {CommandError} The password is missing, and there is no terminal.
 */
export async function credentialsOf(
  given: Pick<ConnectionFlags, "user" | "password">,
  env: NodeJS.ProcessEnv,
  ask: (user: string) => Promise<string> = askPassword,
): Promise<Credentials | undefined> {
  const text = given.user ?? valueOf(env, VARIABLES.user);
  if (!text) {
    if (given.password !== undefined) throw usageError("--password needs --user.");
    return undefined;
  }
  // A variable doesn't replace the password that stands beside the name in the flag.
  const apart = given.password ?? (given.user?.includes(":") ? undefined : valueOf(env, VARIABLES.password));
  if (apart) return { user: text, password: apart };
  const colon = text.indexOf(":");
  if (colon === 0) throw usageError("--user has no name before the colon.");
  if (colon > 0) return { user: text.slice(0, colon), password: text.slice(colon + 1) };
  const password = typed.get(text) ?? ask(text);
  typed.set(text, password);
  return { user: text, password: await password };
}

function valueOf(env: NodeJS.ProcessEnv, names: readonly string[]): string | undefined {
  return names.map((name) => env[name]).find(Boolean);
}

async function askPassword(user: string): Promise<string> {
  const password = await withTerminal((terminal) => terminal.askSecret("Password: "));
  if (password !== undefined) return password;
  throw new CommandError(
    `The password of ${user} is missing, and there is no terminal to ask for it. Give --user ${shellWord(user)}:PASSWORD, --password or QUORATE_PASSWORD.`,
    2,
  );
}
