import { splitLogin } from "@quorate/base";
import { commandName, shellWord } from "../../terminal/command-name";

/** They choose what an undo reads and writes, and would be wrong for its reversal. The password must not be shown. */
const DROPPED_WITH_VALUE = /^--(?:as-of|plan|history|cluster-of|password)(?:=|$)/;
/** Their values may hold credentials. */
const WITH_URLS = /^--(?:nats-url|endpoints)(?:=|$)/;

/**
 * Returns the command that takes an undo back: the same keys and the same connection, as of the revision before its first write.
 *
 * @param words The arguments of the undo, without the program.
 */
export function takeBackCommand(words: readonly string[], revision: number): string {
  const end = words.includes("--") ? words.indexOf("--") : words.length;
  const kept: string[] = [];
  for (let at = 0; at < end; at += 1) {
    const [word, before = ""] = [words[at]!, words[at - 1]];
    if (DROPPED_WITH_VALUE.test(word)) at += word.includes("=") ? 0 : 1;
    else if (word.startsWith("--user=") || before === "--user") kept.push(word.split(":")[0]!);
    else if (WITH_URLS.test(word) || (WITH_URLS.test(before) && !before.includes("=")))
      kept.push(withoutLogins(word));
    else if (word !== "--yes") kept.push(word);
  }
  const all = [...kept, "--as-of", `${revision}`, "--yes", ...words.slice(end)];
  return [commandName(), ...all.map(shellWord)].join(" ");
}

/** @param word A list of addresses, with or without its `--flag=`. */
function withoutLogins(word: string): string {
  const flag = WITH_URLS.exec(word)?.[0] ?? "";
  const urls = word.slice(flag.length).split(",");
  return flag + urls.map((url) => splitLogin(url).address).join(",");
}
