import { goBoolean } from "@quorate/member";
import type { Command, Option } from "commander";
import { etcdctlWords } from "../endpoints/etcdctl-words";
import { leavesOf } from "./etcdctl-flags";

/**
 * Moves the names of the commands to the front, because etcd's tools take any flag at any place, and completes them:
 * `--data-dir D snap restore F` becomes `snapshot restore --data-dir D F`.
 */
export function toolWords(given: readonly string[], program: Command): string[] {
  const names: string[] = [];
  const flags: string[] = [];
  let command = program;
  let at = 0;
  for (; at < given.length && given[at] !== "--" && command.commands.length > 0; at += 1) {
    const word = given[at]!;
    if (word.startsWith("-")) {
      const takesNext =
        /^(?:--[^=]+|-[wd])$/.test(word) && !flagsOf(command, ({ required }) => !required).has(word);
      flags.push(word);
      if (takesNext && at + 1 < given.length) flags.push(given[(at += 1)]!);
      continue;
    }
    const inner = commandNamed(word, command);
    names.push(inner?.name() ?? word);
    if (inner === undefined) return [...names, ...flags, ...given.slice(at + 1)];
    command = inner;
  }
  const words = [...names, ...flags, ...given.slice(at)];
  const end = words.includes("--") ? words.indexOf("--") : words.length;
  // These switches are on by default, so their command reads the value itself. It would take a key that follows for that value.
  const withValue = flagsOf(command, ({ required, optional }) => optional && !required);
  const hasValue = (place: number): boolean => place >= at && goBoolean(words[place + 1] ?? "") !== undefined;
  return etcdctlWords(
    words.map((word, place) =>
      place < end && withValue.has(word) && !hasValue(place) ? `${word}=true` : word,
    ),
    flagsOf(command, ({ required, optional }) => !required && !optional),
  );
}

/** Finds a command by its name, or by the start of a name that no other one has. */
function commandNamed(word: string, { commands }: Command): Command | undefined {
  const fitting = (fits: (name: string) => boolean): Command[] =>
    commands.filter((command) => [command.name(), ...command.aliases()].some(fits));
  const [begun, other] = fitting((name) => name.startsWith(word));
  return other === undefined ? begun : fitting((name) => name === word)[0];
}

function flagsOf(command: Command, isWanted: (option: Option) => boolean): Set<string> {
  const options = leavesOf(command).flatMap((leaf) => leaf.options.filter(isWanted));
  return new Set(options.flatMap(({ long, short }) => [long ?? [], short ?? []].flat()));
}
