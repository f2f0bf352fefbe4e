import { goBoolean } from "@quorate/member";

/**
 * etcdctl's flags that may come before the command. True: the flag takes a value, which is the next argument
 * unless it follows "=".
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

/** etcdctl's flags without a value, for which Go also takes `--prefix=true`. */
const SWITCHES: ReadonlySet<string> = new Set([
  ...["--prefix", "--from-key", "--keys-only", "--count-only", "--print-value-only", "--prev-kv"],
  ...["--ignore-value", "--ignore-lease", "--hex", "--physical", "--keys", "--once", "--learner", "--listen"],
  ...["--insecure-skip-tls-verify", "--no-password", "--detail", "--interactive", "--range"],
]);
/** The switch that is on unless it is turned off. */
const ON_BY_DEFAULT = "--interactive";

/**
 * Normalizes a command line in etcdctl's style to the form that Quorate's parser needs:
 * `--endpoints X member list` becomes `member list --endpoints X`, `--prefix=true` becomes `--prefix`, and
 * `-w=json` becomes `-w json`.
 */
export function normalizeEtcdctlArgs(
  args: readonly string[],
  switches: ReadonlySet<string> = SWITCHES,
): string[] {
  const end = args.indexOf("--");
  const normalized = (end < 0 ? args : args.slice(0, end)).reduce<string[]>(
    (before, arg) => appendArg(before, arg, switches),
    [],
  );
  const afterDashes = end < 0 ? [] : args.slice(end);
  const flagCount = countLeadingFlags(normalized);
  const [name, next] = normalized.slice(flagCount);
  if (flagCount === 0 || name === undefined) return [...normalized, ...afterDashes];
  const start = flagCount + (COMMAND_GROUPS.has(name) && next?.startsWith("-") === false ? 2 : 1);
  return [
    ...normalized.slice(flagCount, start),
    ...normalized.slice(0, flagCount),
    ...normalized.slice(start),
    ...afterDashes,
  ];
}

/**
 * Returns how many arguments before the command are global flags and their values. Returns 0 if one of the
 * flags isn't a global one.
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

/** Appends a normalized argument to those before it. The last mention of a switch wins, as in Go. */
function appendArg(before: string[], arg: string, switches: ReadonlySet<string>): string[] {
  if (arg.startsWith("-w=")) return [...before, "-w", arg.slice(3)];
  const [, flag = "", text = ""] = /^(--[a-z-]+)=(.*)$/s.exec(arg) ?? [];
  const isOn = switches.has(flag) ? goBoolean(text) : undefined;
  if (isOn === undefined) return [...before, arg];
  if (isOn) return [...before, flag];
  return [
    ...before.filter((other) => other !== flag),
    ...(flag === ON_BY_DEFAULT ? ["--no-interactive"] : []),
  ];
}
