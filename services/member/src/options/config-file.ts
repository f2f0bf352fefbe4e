import { decodeTextFile, detectFileKind, pushAll, messageOf } from "@quorate/base";
import { readSmallFile } from "@quorate/files";
import { ConfigurationError } from "@quorate/options";
import { withoutExperimentalPrefix, type GivenFlag } from "./etcd-flags";
import { etcdFlag } from "./etcd-flag-table";
import type { IgnoredSetting } from "./ignored-settings";
import {
  isSettings,
  parseYamlSettings,
  type Setting,
  type Settings,
  type SingleValue,
} from "./yaml-settings";

/**
 * The nested sections ("groups") of etcd's configuration file. For each section, maps the names of its
 * settings to the equivalent flags.
 */
const FLAGS_BY_GROUP: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  "client-transport-security": {
    "cert-file": "cert-file",
    "key-file": "key-file",
    "client-cert-file": "client-cert-file",
    "client-key-file": "client-key-file",
    "client-cert-auth": "client-cert-auth",
    "trusted-ca-file": "trusted-ca-file",
    "client-crl-file": "client-crl-file",
    "auto-tls": "auto-tls",
    "allowed-hostname": "client-cert-allowed-hostname",
  },
  "peer-transport-security": {
    "cert-file": "peer-cert-file",
    "key-file": "peer-key-file",
    "client-cert-file": "peer-client-cert-file",
    "client-key-file": "peer-client-key-file",
    "client-cert-auth": "peer-client-cert-auth",
    "trusted-ca-file": "peer-trusted-ca-file",
    "peer-crl-file": "peer-crl-file",
    "auto-tls": "peer-auto-tls",
    "allowed-cn": "peer-cert-allowed-cn",
    "allowed-hostname": "peer-cert-allowed-hostname",
    "skip-client-san-verification": "peer-skip-client-san-verification",
  },
  "socket-options": { "reuse-port": "socket-reuse-port", "reuse-address": "socket-reuse-address" },
  "discovery-config": { endpoints: "discovery-endpoints", token: "discovery-token" },
};

/** Matches the two groups that restrict who may connect, also if their names are mistyped. */
const SECURITY_GROUP = /transport|security/;

export interface ConfigurationFile {
  readonly flags: readonly GivenFlag[];
  /**
   * The settings that have no effect: those that match no flag, and those in a YAML document after the first.
   */
  readonly ignored: readonly IgnoredSetting[];
}

/** One setting of the file. */
interface FileSetting {
  /** The setting's name in the file, prefixed with the name of its group (section). */
  readonly source: string;
  /**
   * The flag that this setting stands for. For an unknown setting, the flag that its author probably meant.
   */
  readonly flag: string;
  /** True if etcd's file format has no such setting in this group (section). */
  readonly isUnknown?: boolean;
  readonly isForSecurity?: boolean;
  readonly setting: Setting;
}

/**
 * Reads a configuration file in etcd's format, which is YAML with the names of flags.
 *
 * @param isFlag Says whether a member has a flag of this name. etcd ignores unknown settings.
 * @throws {ConfigurationError} The file can't be read, or has another format.
 */
export function readConfigFile(path: string, isFlag: (name: string) => boolean): ConfigurationFile {
  const flags: GivenFlag[] = [];
  const ignored: IgnoredSetting[] = [];
  for (const [documentIndex, document] of readDocuments(path).entries()) {
    for (const { source, flag, setting, isUnknown, isForSecurity = false } of flattenSettings(
      path,
      document,
    )) {
      // etcd reads only the first document.
      if (documentIndex === 0 && !isUnknown && isFlag(flag))
        pushAll(flags, settingToFlags(path, source, flag, setting));
      else {
        const why =
          documentIndex === 0
            ? `a member has no such setting. Correct it in ${path}, or remove it`
            : `it stands behind a line with --- in ${path}. Remove that line`;
        const value = isSettings(setting) ? "a group" : formatSetting(flag, setting);
        ignored.push({ source, name: flag, value, why, isForSecurity });
      }
    }
  }
  return { flags, ignored };
}

function readDocuments(path: string): Settings[] {
  let kind: string | undefined;
  try {
    // eslint-disable-next-line quorate/no-blocking-calls -- runs only at the start, or in a command
    const bytes = readSmallFile(path);
    kind = detectFileKind(bytes);
    if (kind === undefined) return parseYamlSettings(decodeTextFile(bytes));
  } catch (error) {
    throw configFileError(
      path,
      `cannot be read: ${messageOf(error)}`,
      (error as NodeJS.ErrnoException).syscall !== undefined,
    );
  }
  throw configFileError(path, `is ${kind}, not YAML`);
}

function flattenSettings(path: string, document: Settings): FileSetting[] {
  return [...document].flatMap(([name, setting]): FileSetting[] => {
    if (setting === undefined) return [];
    const isGroup = Object.hasOwn(FLAGS_BY_GROUP, name);
    const isForSecurity = SECURITY_GROUP.test(name) && isSettings(setting);
    if (!isGroup && !isForSecurity) return [{ source: name, flag: withoutExperimentalPrefix(name), setting }];
    if (!isSettings(setting)) throw configFileError(path, `${name} needs names and their values`);
    const flags = new Map(Object.entries(FLAGS_BY_GROUP[name] ?? {}));
    return [...setting].flatMap(([innerName, innerSetting]): FileSetting[] => {
      if (innerSetting === undefined) return [];
      const flag =
        flags.get(innerName) ?? (isForSecurity ? guessFlag(name, innerName) : `${name}.${innerName}`);
      return [
        {
          source: `${name}.${innerName}`,
          flag,
          isUnknown: !flags.has(innerName),
          isForSecurity,
          setting: innerSetting,
        },
      ];
    });
  });
}

/**
 * Guesses which flag is meant by an unknown name in one of the `*-transport-security` sections. People often
 * write a flag's name there, with or without the prefix `peer-`.
 */
function guessFlag(group: string, name: string): string {
  const side = group.includes("peer") ? "peer" : "client";
  const flags = new Map(Object.entries(FLAGS_BY_GROUP[`${side}-transport-security`]!));
  if (name.endsWith("skip-client-san-verification")) return "peer-skip-client-san-verification";
  const appliesToBothSides = /^(?:cipher-suites|tls-m..-version)$/.test(name);
  if (side === "client" || appliesToBothSides || name.startsWith("peer-")) return flags.get(name) ?? name;
  return flags.get(name) ?? `peer-${name}`;
}

function settingToFlags(path: string, source: string, name: string, setting: Setting): GivenFlag[] {
  if (isSettings(setting)) throw configFileError(path, `${source} needs a single value`);
  const text = formatSetting(name, setting);
  // An empty value counts as an unset flag. The exception is the token, where an empty token differs from the
  // default token.
  return text === "" && name !== "initial-cluster-token" ? [] : [{ source, name, value: text }];
}

function formatSetting(name: string, setting: Exclude<Setting, Settings>): string {
  return [setting]
    .flat()
    .map((single) => formatSingleValue(name, single))
    .join(",");
}

/**
 * Converts a value from the configuration file to the text that the equivalent flag would have. The file
 * gives durations in nanoseconds, and also accepts yes/no and on/off for booleans.
 */
function formatSingleValue(name: string, { value, text }: SingleValue): string {
  const kind = etcdFlag(name)?.value;
  // Text flags keep the value as it was written. `auto-compaction-retention` is an exception: it counts as
  // text only because it may be a duration, so a number there is used as parsed.
  if (kind === "text" && name !== "auto-compaction-retention") return text;
  if (kind === "duration" && typeof value === "number") return `${BigInt(Math.round(value))}ns`;
  if (kind === "switch" && typeof value === "string") {
    if (/^(?:y|yes|on)$/i.test(value)) return "true";
    if (/^(?:n|no|off)$/i.test(value)) return "false";
  }
  return String(value);
}

function configFileError(path: string, problemText: string, mayBeTransient = false): ConfigurationError {
  return new ConfigurationError([
    { source: `--config-file ${path}`, given: undefined, allowed: problemText, isTransient: mayBeTransient },
  ]);
}
