import { goBoolean } from "@quorate/member";

/** etcdctl's flags that may stand before the command. True: the next word is the value, unless it follows "=". */
const GLOBAL_FLAGS: ReadonlyMap<string, boolean> = new Map([
  ...["--endpoints", "--cacert", "--cert", "--key", "--dial-timeout", "--command-timeout"].map(
    (flag) => [flag, true] as const,
  ),
  ...["--user", "--password"].map((flag) => [flag, true] as const),
  ...["-w", "--write-out"].map((flag) => [flag, true] as const),
  ...["--insecure-skip-tls-verify", "--insecure-transport", "--hex"].map((flag) => [flag, false] as const),
]);

/** Commands whose next word is a command, too. */
const GROUPS: ReadonlySet<string> = new Set([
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
 * Puts the words of a command line into the order that Quorate's commands need, for those who are used to etcdctl:
 * `--endpoints X member list` becomes `member list --endpoints X`, `--prefix=true` `--prefix`, and `-w=json` `-w json`.
 */
export function etcdctlWords(words: readonly string[], switches: ReadonlySet<string> = SWITCHES): string[] {
  const end = words.indexOf("--");
  const own = (end < 0 ? words : words.slice(0, end)).reduce<string[]>(
    (before, word) => withWord(before, word, switches),
    [],
  );
  const rest = end < 0 ? [] : words.slice(end);
  const flags = leadingFlags(own);
  const [name, next] = own.slice(flags);
  if (flags === 0 || name === undefined) return [...own, ...rest];
  const start = flags + (GROUPS.has(name) && next?.startsWith("-") === false ? 2 : 1);
  return [...own.slice(flags, start), ...own.slice(0, flags), ...own.slice(start), ...rest];
}

/** Returns how many words before the command are flags with their values; 0 if there is a flag that belongs to no command. */
function leadingFlags(words: readonly string[]): number {
  let at = 0;
  while (words[at]?.startsWith("-") === true) {
    const [, flag = "", value] = /^(-w(?=.)|[^=]+)(=?.*)$/s.exec(words[at]!) ?? [];
    const takesValue = GLOBAL_FLAGS.get(flag);
    if (takesValue === undefined) return 0;
    at += takesValue && value === "" ? 2 : 1;
  }
  return at;
}

/** Adds a word to those before it. The last mention of a switch counts, as in Go. */
function withWord(before: string[], word: string, switches: ReadonlySet<string>): string[] {
  if (word.startsWith("-w=")) return [...before, "-w", word.slice(3)];
  const [, flag = "", text = ""] = /^(--[a-z-]+)=(.*)$/s.exec(word) ?? [];
  const isOn = switches.has(flag) ? goBoolean(text) : undefined;
  if (isOn === undefined) return [...before, word];
  if (isOn) return [...before, flag];
  return [
    ...before.filter((other) => other !== flag),
    ...(flag === ON_BY_DEFAULT ? ["--no-interactive"] : []),
  ];
}
