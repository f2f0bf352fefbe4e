import { pushAll } from "@quorate/base";
import { ConfigurationError, type ConfigurationProblem, type Environment } from "@quorate/options";
import { REQUEST_BYTES_LIMIT } from "@quorate/state-machine";
import { etcdFlag, type EtcdFlag, type FlagEffect } from "./etcd-flag-table";
import { goBoolean, goDurationMs, goInteger } from "./go-values";

/** A flag as its user gave it, on the command line, as a variable or in a file. */
export interface GivenFlag {
  /** Where the flag came from, for error messages: `--name`, `ETCD_NAME` or `name in FILE`. */
  readonly source: string;
  /** The flag's name, without dashes and without the prefix `experimental-`. */
  readonly name: string;
  /** `undefined` for a switch without a value. */
  readonly value: string | undefined;
}

/** What the translation of etcd's flags needs to know about the member. */
export interface FlagRules {
  /** Names of the member's options that take no value. */
  readonly switches: ReadonlySet<string>;
  /**
   * Whether the member's data directory has data already. If so, flags that only matter at the first start
   * are ignored.
   */
  readonly hasData: boolean;
}

export interface ParsedFlags {
  /**
   * The arguments for the parser of the member's options: `--name=value`, or `--name` and `--no-name` for a
   * boolean flag.
   */
  readonly args: readonly string[];
  /** One warning for each flag that has no effect. */
  readonly warnings: readonly string[];
}

/**
 * The allowed ranges of the integer flags whose range is smaller here than in etcd. A value outside the range
 * is clamped to it.
 */
const INTEGER_FLAG_RANGES: Readonly<Record<string, readonly [min: number, max: number]>> = {
  "election-timeout": [100, Infinity],
  "max-learners": [0, 64],
  "max-request-bytes": [1, REQUEST_BYTES_LIMIT],
  "max-txn-ops": [1, 100_000],
  "snapshot-catchup-entries": [1, 100_000_000],
};

/**
 * For each of these flags, etcd uses its default if the value is below the number listed here. That matters
 * because generated configuration files write 0 for "not set".
 */
const USE_DEFAULT_BELOW: Readonly<Record<string, number | undefined>> = {
  "auth-token-ttl": 1,
  "bcrypt-cost": 4,
  "self-signed-cert-validity": 1,
};

/**
 * Functions that clean up a flag's value, for the flags where etcd accepts more spellings than Quorate's
 * option parser.
 */
const NORMALIZERS: Readonly<Record<string, ((text: string) => string) | undefined>> = {
  "initial-cluster": normalizeList,
  "listen-client-urls": normalizeList,
  "listen-client-http-urls": normalizeList,
  "listen-metrics-urls": normalizeList,
  "listen-peer-urls": normalizeList,
  "initial-advertise-peer-urls": normalizeList,
  "advertise-client-urls": normalizeList,
};

/** Removes spaces, empty items and duplicates from a comma-separated list. */
function normalizeList(text: string): string {
  return [...new Set(text.split(",").map((part) => part.trim()))].filter((part) => part !== "").join();
}

/**
 * Maps those of etcd's feature gates that Quorate supports to the equivalent flags. All other feature gates
 * have no effect.
 */
const FEATURE_GATE_FLAGS: Readonly<Record<string, string | undefined>> = {
  InitialCorruptCheck: "initial-corrupt-check",
};

/** Removes the prefix `experimental-`, which many flags have in some versions of etcd. */
export function withoutExperimentalPrefix(name: string): string {
  return name.replace(/^experimental-/, "");
}

/**
 * Splits arguments into flags, as Go's package `flag` does: one dash or two, `--name value` or
 * `--name=value`. A switch (boolean flag) never takes the next argument as its value, and any other flag
 * always does.
 *
 * @returns The flags in `given`. `rest` has the other arguments, such as `--help`, which go unchanged to the
 *   parser of the member's options.
 */
export function flagsOfArguments(
  argv: readonly string[],
  switches: ReadonlySet<string>,
): { readonly given: readonly GivenFlag[]; readonly rest: readonly string[] } {
  const flags: GivenFlag[] = [];
  const otherArgs: string[] = [];
  for (let index = 0; index < argv.length; index += 1) {
    const arg = argv[index]!;
    const [, writtenName = "", inlineValue] = /^--?([a-z][a-z0-9.-]*)(?:=(.*))?$/s.exec(arg) ?? [];
    const name = withoutExperimentalPrefix(writtenName);
    if (writtenName === "" || /^(?:help|h|version|no-.*)$/.test(name)) {
      otherArgs.push(arg);
      continue;
    }
    const nextArg = argv[index + 1];
    const takesNextArgAsValue =
      inlineValue === undefined && nextArg !== undefined && !takesNoValue(name, nextArg, switches);
    if (takesNextArgAsValue) index += 1;
    flags.push({ source: `--${writtenName}`, name, value: takesNextArgAsValue ? nextArg : inlineValue });
  }
  return { given: flags, rest: otherArgs };
}

function takesNoValue(name: string, nextArg: string, switches: ReadonlySet<string>): boolean {
  if (switches.has(name)) return true;
  // An unknown flag doesn't take a following `--flag` as its value. Otherwise the error message would be
  // about that second flag's value, and not about the unknown flag.
  if (etcdFlag(name) === undefined && nextArg.startsWith("--")) return true;
  if (etcdFlag(name)?.value !== "switch") return false;
  // `--initial-corrupt-check` is a boolean flag in etcd, but an option with the values on and off here. So it
  // takes the next argument only if that is such a value.
  return name !== "initial-corrupt-check" || !/^(?:on|off|true|false)$/.test(nextArg);
}

/**
 * Converts etcd's environment variables, such as `ETCD_LISTEN_CLIENT_URLS`, to flags. An empty variable
 * counts as unset.
 *
 * @param isFlag Returns whether a member has a flag of this name.
 * @returns The flags in `given`. `unknown` has the names of the `ETCD_*` variables that match no flag.
 *   Kubernetes sets such variables if a Service is named etcd.
 */
export function flagsOfEnvironment(
  env: Environment,
  isFlag: (name: string) => boolean,
): { readonly given: readonly GivenFlag[]; readonly unknown: readonly string[] } {
  const flags: GivenFlag[] = [];
  const unknownVariables: string[] = [];
  for (const [source, value] of Object.entries(env)) {
    if (!source.startsWith("ETCD_") || !value || source === "ETCD_CONFIG_FILE") continue;
    const name = withoutExperimentalPrefix(source.slice("ETCD_".length).toLowerCase().replaceAll("_", "-"));
    if (isFlag(name)) flags.push({ source, name, value });
    else unknownVariables.push(source);
  }
  return { given: flags, unknown: unknownVariables };
}

/**
 * Translates flags of etcd into options of a member. Leaves out those that have no effect here, with a
 * warning.
 *
 * @throws {ConfigurationError} lists all flags that can't be fulfilled or have an invalid value.
 */
export function parseEtcdFlags(flags: readonly GivenFlag[], rules: FlagRules): ParsedFlags {
  const args: string[] = [];
  const warnings: string[] = [];
  const problems: ConfigurationProblem[] = [];
  for (const flag of flags) {
    if (flag.name === "feature-gates") {
      for (const gate of (flag.value ?? "").split(",")) applyFeatureGate(gate.trim(), { args, warnings });
      continue;
    }
    const definition = etcdFlag(flag.name);
    const value = definition === undefined ? flag.value : normalizeValue(flag, definition);
    if (value === INVALID_VALUE) {
      problems.push({
        source: flag.source,
        given: flag.value,
        allowed: `needs ${EXPECTED_VALUE_TEXTS[definition!.value]}`,
      });
    } else if (definition === undefined || definition.effect.kind === "works") {
      pushAll(args, toMemberArgs(flag, value, definition, { ...rules, warnings }));
    } else if (value !== "" || definition.value !== "text") {
      const verdict = classifyUnsupportedFlag(value ?? "", definition.effect, rules);
      if (verdict.kind === "refused")
        problems.push({
          source: flag.source,
          given: flag.value,
          allowed: `is not possible: ${verdict.text}`,
        });
      else if (verdict.kind === "ignored") warnings.push(`${flag.source} has no effect: ${verdict.text}`);
    }
  }
  if (problems.length > 0) throw new ConfigurationError(problems);
  return { args, warnings };
}

const INVALID_VALUE = Symbol("invalid");

const EXPECTED_VALUE_TEXTS: Readonly<Record<EtcdFlag["value"], string>> = {
  switch: "true or false",
  integer: "a whole number",
  duration: "a time such as 500ms, 10s or 1h30m",
  text: "a value",
};

/** Checks a value by etcd's rules, and returns it in the form that the options of a member take. */
function normalizeValue(
  { value, name }: GivenFlag,
  { value: kind }: EtcdFlag,
): string | typeof INVALID_VALUE {
  switch (kind) {
    case "switch": {
      if (name === "initial-corrupt-check" && (value === "on" || value === "off"))
        return String(value === "on");
      const isOn = goBoolean(value ?? "true");
      return isOn === undefined ? INVALID_VALUE : String(isOn);
    }
    case "integer": {
      const number = goInteger(value ?? "");
      return number === undefined ? INVALID_VALUE : String(number);
    }
    case "duration": {
      const milliseconds = goDurationMs(value ?? "");
      if (milliseconds === undefined) return INVALID_VALUE;
      return milliseconds === 0 ? "0" : value!.replace(/^\+/, "");
    }
    case "text":
      return value === undefined ? INVALID_VALUE : (NORMALIZERS[name]?.(value) ?? value);
  }
}

function classifyUnsupportedFlag(
  value: string,
  effect: Exclude<FlagEffect, { kind: "works" }>,
  { hasData }: FlagRules,
): { readonly kind: "ignored" | "refused" | "void"; readonly text: string } {
  if (effect.kind === "ignored")
    return { kind: value === String(effect.always) ? "void" : "ignored", text: effect.why };
  if (effect.onlyWithoutData && hasData) return { kind: "ignored", text: "this member has data already" };
  const isHarmless = effect.harmless.includes(value.toLowerCase());
  return { kind: isHarmless ? "ignored" : "refused", text: effect.why };
}

function toMemberArgs(
  { source, name }: GivenFlag,
  value: string | undefined,
  definition: EtcdFlag | undefined,
  { switches, warnings }: FlagRules & { readonly warnings: string[] },
): string[] {
  const optionName = definition?.effect.kind === "works" ? (definition.effect.as ?? name) : name;
  if (name === "debug") return value === "true" ? ["--log-level=debug"] : [];
  // An empty text counts as an unset flag. The exception is `initial-cluster-token`, where an empty token
  // differs from the default token.
  if (definition?.value === "text" && value === "" && name !== "initial-cluster-token") return [];
  if (switches.has(optionName)) {
    const isOn = value === "on" || value === "off" ? value === "on" : goBoolean(value ?? "true");
    return isOn === undefined
      ? [`--${optionName}=${value}`]
      : [isOn ? `--${optionName}` : `--no-${optionName}`];
  }
  if (value === undefined) return [`--${optionName}`];
  if (Number(value) >= 0 && Number(value) < (USE_DEFAULT_BELOW[optionName] ?? 0)) return [];
  const [min, max] = INTEGER_FLAG_RANGES[optionName] ?? [-Infinity, Infinity];
  const clamped = definition?.value === "integer" ? Math.min(max, Math.max(min, Number(value))) : undefined;
  if (clamped === undefined || clamped === Number(value)) return [`--${optionName}=${value}`];
  warnings.push(`${source} is ${clamped}, not ${value}, which is beyond what is possible`);
  return [`--${optionName}=${clamped}`];
}

function applyFeatureGate(
  text: string,
  { args, warnings }: { readonly args: string[]; readonly warnings: string[] },
): void {
  const [gate = "", value = "true"] = text.split("=");
  const flag = FEATURE_GATE_FLAGS[gate];
  if (flag !== undefined) args.push(`--${flag}=${goBoolean(value) === true ? "on" : "off"}`);
  else if (gate !== "") warnings.push(`feature gate ${gate} has no effect`);
}
