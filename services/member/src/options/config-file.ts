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

/**
 * Matches the names of the sections `client-transport-security` and `peer-transport-security`, even if they
 * are mistyped.
 */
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
  /** True if the setting is in a `*-transport-security` section. */
  readonly isForSecurity?: boolean;
  readonly setting: Setting;
}

/**
 * Reads a configuration file in etcd's format, which is YAML with the names of flags.
 *
 * @param isFlag Returns whether a member has a flag of this name. Other settings are ignored, as in etcd.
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
  let otherFileFormat: string | undefined;
  try {
    // eslint-disable-next-line quorate/no-blocking-calls -- runs only at the start, or in a command
    const bytes = readSmallFile(path);
    otherFileFormat = detectFileKind(bytes);
    if (otherFileFormat === undefined) return parseYamlSettings(decodeTextFile(bytes));
  } catch (error) {
    throw configFileError(
      path,
      `cannot be read: ${messageOf(error)}`,
      (error as NodeJS.ErrnoException).syscall !== undefined,
    );
  }
  throw configFileError(path, `is ${otherFileFormat}, not YAML`);
}

function flattenSettings(path: string, document: Settings): FileSetting[] {
  return [...document].flatMap(([name, setting]): FileSetting[] => {
    if (setting === undefined) return [];
    const isGroup = Object.hasOwn(FLAGS_BY_GROUP, name);
    const isForSecurity = SECURITY_GROUP.test(name) && isSettings(setting);
    if (!isGroup && !isForSecurity) return [{ source: name, flag: withoutExperimentalPrefix(name), setting }];
    if (!isSettings(setting)) throw configFileError(path, `${name} needs names and their values`);
    const flagBySettingName = new Map(Object.entries(FLAGS_BY_GROUP[name] ?? {}));
    return [...setting].flatMap(([innerName, innerSetting]): FileSetting[] => {
      if (innerSetting === undefined) return [];
      const flag =
        flagBySettingName.get(innerName) ??
        (isForSecurity ? guessFlag(name, innerName) : `${name}.${innerName}`);
      return [
        {
          source: `${name}.${innerName}`,
          flag,
          isUnknown: !flagBySettingName.has(innerName),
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
  const sectionKind = group.includes("peer") ? "peer" : "client";
  const flagBySettingName = new Map(Object.entries(FLAGS_BY_GROUP[`${sectionKind}-transport-security`]!));
  if (name.endsWith("skip-client-san-verification")) return "peer-skip-client-san-verification";
  const appliesToBothSides = /^(?:cipher-suites|tls-m..-version)$/.test(name);
  if (sectionKind === "client" || appliesToBothSides || name.startsWith("peer-"))
    return flagBySettingName.get(name) ?? name;
  return flagBySettingName.get(name) ?? `peer-${name}`;
}

function settingToFlags(path: string, source: string, name: string, setting: Setting): GivenFlag[] {
  if (isSettings(setting)) throw configFileError(path, `${source} needs a single value`);
  const text = formatSetting(name, setting);
  // An empty value counts as an unset flag. The exception is `initial-cluster-token`, where an empty token
  // differs from the default token.
  return text === "" && name !== "initial-cluster-token" ? [] : [{ source, name, value: text }];
}

function formatSetting(name: string, setting: Exclude<Setting, Settings>): string {
  return [setting]
    .flat()
    .map((singleValue) => formatSingleValue(name, singleValue))
    .join(",");
}

/**
 * Converts a value from the configuration file to the text that the equivalent flag would have. The file
 * gives durations in nanoseconds, and also accepts yes/no and on/off for booleans.
 */
function formatSingleValue(name: string, { value, text }: SingleValue): string {
  const valueKind = etcdFlag(name)?.value;
  // Text flags keep the value exactly as the file spells it. `auto-compaction-retention` is an exception. It
  // is a text flag only because it may also hold a duration, so a number uses its parsed value.
  if (valueKind === "text" && name !== "auto-compaction-retention") return text;
  if (valueKind === "duration" && typeof value === "number") return `${BigInt(Math.round(value))}ns`;
  if (valueKind === "switch" && typeof value === "string") {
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
