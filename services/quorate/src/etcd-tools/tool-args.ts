import { goBoolean } from "@quorate/member";
import type { Command, Option } from "commander";
import { normalizeEtcdctlArgs } from "../endpoints/etcdctl-args";
import { leafCommands } from "./etcdctl-flags";

/**
 * Moves the command names to the front, because etcd's tools accept any flag in any position, and expands
 * abbreviated names: `--data-dir D snap restore F` becomes `snapshot restore --data-dir D F`.
 */
export function normalizeToolArgs(argv: readonly string[], program: Command): string[] {
  const names: string[] = [];
  const flags: string[] = [];
  let command = program;
  let index = 0;
  for (; index < argv.length && argv[index] !== "--" && command.commands.length > 0; index += 1) {
    const arg = argv[index]!;
    if (arg.startsWith("-")) {
      const takesNext =
        /^(?:--[^=]+|-[wd])$/.test(arg) && !flagsOf(command, ({ required }) => !required).has(arg);
      flags.push(arg);
      if (takesNext && index + 1 < argv.length) {
        index += 1;
        flags.push(argv[index]!);
      }
      continue;
    }
    const inner = commandNamed(arg, command);
    names.push(inner?.name() ?? arg);
    if (inner === undefined) return [...names, ...flags, ...argv.slice(index + 1)];
    command = inner;
  }
  const args = [...names, ...flags, ...argv.slice(index)];
  const end = args.includes("--") ? args.indexOf("--") : args.length;
  // These switches are on by default, so they take an optional value. The parser would take a following key
  // for that value, so `=true` is added.
  const withValue = flagsOf(command, ({ required, optional }) => optional && !required);
  const hasValue = (position: number): boolean =>
    position >= index && goBoolean(args[position + 1] ?? "") !== undefined;
  return normalizeEtcdctlArgs(
    args.map((arg, position) =>
      position < end && withValue.has(arg) && !hasValue(position) ? `${arg}=true` : arg,
    ),
    flagsOf(command, ({ required, optional }) => !required && !optional),
  );
}

/** Finds a command by its name, or by the start of a name that no other one has. */
function commandNamed(nameOrPrefix: string, { commands }: Command): Command | undefined {
  const fitting = (fits: (name: string) => boolean): Command[] =>
    commands.filter((command) => [command.name(), ...command.aliases()].some(fits));
  const [prefixMatch, secondMatch] = fitting((name) => name.startsWith(nameOrPrefix));
  return secondMatch === undefined ? prefixMatch : fitting((name) => name === nameOrPrefix)[0];
}

function flagsOf(command: Command, isWanted: (option: Option) => boolean): Set<string> {
  const options = leafCommands(command).flatMap((leaf) => leaf.options.filter(isWanted));
  return new Set(options.flatMap(({ long, short }) => [long ?? [], short ?? []].flat()));
}
