import type { Command } from "commander";
import { etcdctlWords } from "../endpoints/etcdctl-words";
import { leavesOf } from "./etcdctl-flags";

/**
 * Moves the names of the commands to the front, because etcd's tools take any flag at any place:
 * `--data-dir D snapshot restore F` becomes `snapshot restore --data-dir D F`.
 */
export function toolWords(given: readonly string[], program: Command): string[] {
  const options = leavesOf(program).flatMap((command) => command.options);
  const switches = new Set(
    options.flatMap(({ required, long, short }) => (required ? [] : [long ?? [], short ?? []].flat())),
  );
  const names: string[] = [];
  const flags: string[] = [];
  let command: Command | undefined = program;
  let at = 0;
  for (; at < given.length && given[at] !== "--" && command?.commands.length; at += 1) {
    const word = given[at]!;
    if (word.startsWith("-")) {
      const takesNext = /^(?:--[^=]+|-w)$/.test(word) && !switches.has(word);
      // Its command would take the next word for its value.
      flags.push(word === "--insecure-transport" ? `${word}=true` : word);
      if (takesNext && at + 1 < given.length) flags.push(given[(at += 1)]!);
      continue;
    }
    names.push(word);
    command = command.commands.find((inner) => [inner.name(), ...inner.aliases()].includes(word));
  }
  // This switch is on by default, and its command reads the value itself.
  switches.delete("--insecure-transport");
  return etcdctlWords([...names, ...flags, ...given.slice(at)], switches);
}
