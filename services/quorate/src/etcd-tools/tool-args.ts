import { goBoolean } from "@quorate/member";
import type { Command, Option } from "commander";
import { normalizeEtcdctlArgs } from "../endpoints/etcdctl-args";
import { leafCommands } from "./etcdctl-flags";

/**
 * Rearranges a command line for the parser. etcd's tools accept any flag in any position, so the command
 * names are moved to the front. Abbreviated names are expanded. For example, `--data-dir D snap restore F`
 * becomes `snapshot restore --data-dir D F`.
 */
export function normalizeToolArgs(argv: readonly string[], program: Command): string[] {
  const commandNames: string[] = [];
  const flags: string[] = [];
  let command = program;
  let index = 0;
  for (; index < argv.length && argv[index] !== "--" && command.commands.length > 0; index += 1) {
    const arg = argv[index]!;
    if (arg.startsWith("-")) {
      const takesNextArg =
        /^(?:--[^=]+|-[wd])$/.test(arg) && !collectFlagNames(command, ({ required }) => !required).has(arg);
      flags.push(arg);
      if (takesNextArg && index + 1 < argv.length) {
        index += 1;
        flags.push(argv[index]!);
      }
      continue;
    }
    const subcommand = findSubcommand(arg, command);
    commandNames.push(subcommand?.name() ?? arg);
    if (subcommand === undefined) return [...commandNames, ...flags, ...argv.slice(index + 1)];
    command = subcommand;
  }
  const args = [...commandNames, ...flags, ...argv.slice(index)];
  const doubleDashIndex = args.includes("--") ? args.indexOf("--") : args.length;
  // Flags such as `--insecure-transport` are on by default, and take an optional value. The parser would
  // mistake a following key for that value, so `=true` is appended unless a boolean follows.
  const optionalValueFlags = collectFlagNames(command, ({ required, optional }) => optional && !required);
  const isFollowedByBoolean = (position: number): boolean =>
    position >= index && goBoolean(args[position + 1] ?? "") !== undefined;
  return normalizeEtcdctlArgs(
    args.map((arg, position) =>
      position < doubleDashIndex && optionalValueFlags.has(arg) && !isFollowedByBoolean(position)
        ? `${arg}=true`
        : arg,
    ),
    collectFlagNames(command, ({ required, optional }) => !required && !optional),
  );
}

/** Finds a subcommand by its full name, or by a prefix that matches only that subcommand. */
function findSubcommand(nameOrPrefix: string, { commands }: Command): Command | undefined {
  const commandsMatching = (matchesName: (name: string) => boolean): Command[] =>
    commands.filter((command) => [command.name(), ...command.aliases()].some(matchesName));
  const [prefixMatch, secondMatch] = commandsMatching((name) => name.startsWith(nameOrPrefix));
  return secondMatch === undefined ? prefixMatch : commandsMatching((name) => name === nameOrPrefix)[0];
}

function collectFlagNames(command: Command, isWanted: (option: Option) => boolean): Set<string> {
  const options = leafCommands(command).flatMap((leaf) => leaf.options.filter(isWanted));
  return new Set(options.flatMap(({ long, short }) => [long ?? [], short ?? []].flat()));
}
