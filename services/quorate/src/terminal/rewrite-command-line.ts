import { splitLogin } from "@quorate/base";
import { commandName, shellQuote } from "./command-name";

/** Matches the flags that take URLs, which may contain credentials. */
const URL_FLAG = /^--(?:nats-url|endpoints)(?:=|$)/;

/**
 * Returns a command line with some flags replaced, for the user to run. Passwords are removed.
 *
 * @param args The arguments, without the program.
 * @param droppedFlags The flags to remove. Each of them takes a value, which is removed too.
 */
export function rewriteCommandLine(
  args: readonly string[],
  droppedFlags: readonly string[],
  addedArgs: readonly string[],
): string {
  const doubleDashIndex = args.includes("--") ? args.indexOf("--") : args.length;
  const keptArgs: string[] = [];
  for (let index = 0; index < doubleDashIndex; index += 1) {
    const arg = args[index]!;
    const previousArg = args[index - 1] ?? "";
    if ([...droppedFlags, "--password"].includes(arg.split("=")[0]!)) index += arg.includes("=") ? 0 : 1;
    else if (arg.startsWith("--user=") || previousArg === "--user") keptArgs.push(arg.split(":")[0]!);
    else if (URL_FLAG.test(arg) || (URL_FLAG.test(previousArg) && !previousArg.includes("=")))
      keptArgs.push(withoutLogins(arg));
    else if (arg !== "--yes" || !addedArgs.includes(arg)) keptArgs.push(arg);
  }
  return [commandName(), ...[...keptArgs, ...addedArgs, ...args.slice(doubleDashIndex)].map(shellQuote)].join(
    " ",
  );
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
