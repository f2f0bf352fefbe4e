import { splitLogin } from "@quorate/base";
import { commandName, shellQuote } from "./command-name";

/** Matches the flags that take URLs, which may contain credentials. */
const URL_FLAG = /^--(?:nats-url|endpoints)(?:=|$)/;

/**
 * Returns a command line with some flags replaced, for the user to run. Passwords are removed.
 *
 * @param args The arguments, without the program.
 * @param dropped The flags to remove. Each takes a value.
 */
export function rewriteCommandLine(
  args: readonly string[],
  dropped: readonly string[],
  added: readonly string[],
): string {
  const end = args.includes("--") ? args.indexOf("--") : args.length;
  const kept: string[] = [];
  for (let index = 0; index < end; index += 1) {
    const arg = args[index]!;
    const previous = args[index - 1] ?? "";
    if ([...dropped, "--password"].includes(arg.split("=")[0]!)) index += arg.includes("=") ? 0 : 1;
    else if (arg.startsWith("--user=") || previous === "--user") kept.push(arg.split(":")[0]!);
    else if (URL_FLAG.test(arg) || (URL_FLAG.test(previous) && !previous.includes("=")))
      kept.push(withoutLogins(arg));
    else if (arg !== "--yes" || !added.includes(arg)) kept.push(arg);
  }
  return [commandName(), ...[...kept, ...added, ...args.slice(end)].map(shellQuote)].join(" ");
}

/**
 * Removes the credentials from a list of URLs.
 *
 * @param arg The list, with or without its `--flag=`.
 */
function withoutLogins(arg: string): string {
  const flag = URL_FLAG.exec(arg)?.[0] ?? "";
  const urls = arg.slice(flag.length).split(",");
  return flag + urls.map((url) => splitLogin(url).address).join(",");
}
