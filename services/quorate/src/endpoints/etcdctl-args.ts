import { goBoolean } from "@quorate/member";

/**
 * etcdctl's global flags, which may come before the command name. Each flag maps to true if it takes a value,
 * given either after "=" or as the next argument.
 */
const GLOBAL_FLAGS: ReadonlyMap<string, boolean> = new Map([
  ...["--endpoints", "--cacert", "--cert", "--key", "--dial-timeout", "--command-timeout"].map(
    (flag) => [flag, true] as const,
  ),
  ...["--user", "--password"].map((flag) => [flag, true] as const),
  ...["-w", "--write-out"].map((flag) => [flag, true] as const),
  ...["--insecure-skip-tls-verify", "--insecure-transport", "--hex"].map((flag) => [flag, false] as const),
]);

/** The commands that have subcommands. */
const COMMAND_GROUPS: ReadonlySet<string> = new Set([
  ...["member", "lease", "alarm", "backup", "quota", "queue", "site", "witness"],
  ...["user", "role", "auth"],
]);

/** etcdctl's boolean flags. Go's flag parser also accepts them with a value, as in `--prefix=true`. */
const BOOLEAN_FLAGS: ReadonlySet<string> = new Set([
  ...["--prefix", "--from-key", "--keys-only", "--count-only", "--print-value-only", "--prev-kv"],
  ...["--ignore-value", "--ignore-lease", "--hex", "--physical", "--keys", "--once", "--learner", "--listen"],
  ...["--insecure-skip-tls-verify", "--no-password", "--detail", "--interactive", "--range"],
]);
/** The only boolean flag that defaults to true. */
const FLAG_ON_BY_DEFAULT = "--interactive";

/**
 * Normalizes a command line in etcdctl's style to the form that Quorate's parser needs:
 * `--endpoints X member list` becomes `member list --endpoints X`, `--prefix=true` becomes `--prefix`, and
 * `-w=json` becomes `-w json`.
 */
export function normalizeEtcdctlArgs(
  args: readonly string[],
  booleanFlags: ReadonlySet<string> = BOOLEAN_FLAGS,
): string[] {
  const doubleDashIndex = args.indexOf("--");
  const normalized = (doubleDashIndex < 0 ? args : args.slice(0, doubleDashIndex)).reduce<string[]>(
    (earlierArgs, arg) => appendArg(earlierArgs, arg, booleanFlags),
    [],
  );
  const argsFromDoubleDash = doubleDashIndex < 0 ? [] : args.slice(doubleDashIndex);
  const leadingFlagArgCount = countLeadingFlags(normalized);
  const [commandName, subcommandName] = normalized.slice(leadingFlagArgCount);
  if (leadingFlagArgCount === 0 || commandName === undefined) return [...normalized, ...argsFromDoubleDash];
  const commandNamesEnd =
    leadingFlagArgCount +
    (COMMAND_GROUPS.has(commandName) && subcommandName?.startsWith("-") === false ? 2 : 1);
  return [
    ...normalized.slice(leadingFlagArgCount, commandNamesEnd),
    ...normalized.slice(0, leadingFlagArgCount),
    ...normalized.slice(commandNamesEnd),
    ...argsFromDoubleDash,
  ];
}

/**
 * Counts the global flags and their values that precede the command name. Returns 0 if any flag before the
 * command name isn't a global flag.
 */
function countLeadingFlags(args: readonly string[]): number {
  let index = 0;
  while (args[index]?.startsWith("-") === true) {
    const [, flag = "", value] = /^(-w(?=.)|[^=]+)(=?.*)$/s.exec(args[index]!) ?? [];
    const takesValue = GLOBAL_FLAGS.get(flag);
    if (takesValue === undefined) return 0;
    index += takesValue && value === "" ? 2 : 1;
  }
  return index;
}

/**
 * Normalizes one argument, and appends it to the earlier arguments. As in Go, the last occurrence of a
 * boolean flag wins.
 */
function appendArg(earlierArgs: string[], arg: string, booleanFlags: ReadonlySet<string>): string[] {
  if (arg.startsWith("-w=")) return [...earlierArgs, "-w", arg.slice(3)];
  const [, flag = "", valueText = ""] = /^(--[a-z-]+)=(.*)$/s.exec(arg) ?? [];
  const isOn = booleanFlags.has(flag) ? goBoolean(valueText) : undefined;
  if (isOn === undefined) return [...earlierArgs, arg];
  if (isOn) return [...earlierArgs, flag];
  return [
    ...earlierArgs.filter((other) => other !== flag),
    ...(flag === FLAG_ON_BY_DEFAULT ? ["--no-interactive"] : []),
  ];
}
