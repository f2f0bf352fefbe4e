import { hideQuotedCredentials, printable } from "@quorate/base";
import { commandName, shellWord } from "./command-name";

/**
 * Returns the command line of this process with other flags, for the user to run. It has no password.
 *
 * @param dropped Flags that take a value.
 */
export function repeatedCommand(
  dropped: readonly string[],
  added: readonly string[],
  words: readonly string[] = process.argv.slice(2),
): string {
  const end = words.includes("--") ? words.indexOf("--") : words.length;
  const flags = words.slice(0, end).flatMap((word) => /^(--[^=]+)=(.*)$/s.exec(word)?.slice(1) ?? word);
  const isDropped = (word = ""): boolean => word === "--password" || dropped.includes(word);
  const kept = flags.flatMap((word, at) => {
    if (isDropped(word) || isDropped(flags[at - 1])) return [];
    return flags[at - 1] === "--user" ? word.split(":")[0]! : hideQuotedCredentials(word);
  });
  return printable([commandName(), ...[...kept, ...added, ...words.slice(end)].map(shellWord)].join(" "));
}
