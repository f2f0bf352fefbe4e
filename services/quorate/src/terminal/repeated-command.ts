import { splitLogin } from "@quorate/base";
import { commandName, shellWord } from "./command-name";

/** Their values may hold credentials. */
const WITH_URLS = /^--(?:nats-url|endpoints)(?:=|$)/;

/**
 * Returns a command line with other flags, for the user to run. It has no password.
 *
 * @param words The arguments, without the program.
 * @param dropped Flags that take a value.
 */
export function repeatedCommand(
  words: readonly string[],
  dropped: readonly string[],
  added: readonly string[],
): string {
  const end = words.includes("--") ? words.indexOf("--") : words.length;
  const kept: string[] = [];
  for (let at = 0; at < end; at += 1) {
    const [word, before = ""] = [words[at]!, words[at - 1]];
    if ([...dropped, "--password"].includes(word.split("=")[0]!)) at += word.includes("=") ? 0 : 1;
    else if (word.startsWith("--user=") || before === "--user") kept.push(word.split(":")[0]!);
    else if (WITH_URLS.test(word) || (WITH_URLS.test(before) && !before.includes("=")))
      kept.push(withoutLogins(word));
    else if (word !== "--yes" || !added.includes(word)) kept.push(word);
  }
  return [commandName(), ...[...kept, ...added, ...words.slice(end)].map(shellWord)].join(" ");
}

/** @param word A list of addresses, with or without its `--flag=`. */
function withoutLogins(word: string): string {
  const flag = WITH_URLS.exec(word)?.[0] ?? "";
  const urls = word.slice(flag.length).split(",");
  return flag + urls.map((url) => splitLogin(url).address).join(",");
}
