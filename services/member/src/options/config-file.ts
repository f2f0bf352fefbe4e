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

/** The groups of etcd's configuration file, with the flag for each name in them. */
const GROUPS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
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
  /** Settings that no flag has, or that stand in a later document of the file. */
  readonly ignored: readonly IgnoredSetting[];
}

/** One setting of the file. */
interface FileSetting {
  /** Its name, prefixed with that of its group. */
  readonly source: string;
  /** The flag that it sets, or that its author has probably meant. */
  readonly flag: string;
  /** The file's format has no such setting in this group. */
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
        pushAll(flags, flagOf(path, source, flag, setting));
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
    const isGroup = Object.hasOwn(GROUPS, name);
    const isForSecurity = SECURITY_GROUP.test(name) && isSettings(setting);
    if (!isGroup && !isForSecurity) return [{ source: name, flag: withoutExperimentalPrefix(name), setting }];
    if (!isSettings(setting)) throw configFileError(path, `${name} needs names and their values`);
    const flags = new Map(Object.entries(GROUPS[name] ?? {}));
    return [...setting].flatMap(([inner, innerSetting]): FileSetting[] => {
      if (innerSetting === undefined) return [];
      const flag = flags.get(inner) ?? (isForSecurity ? guessFlag(name, inner) : `${name}.${inner}`);
      return [
        {
          source: `${name}.${inner}`,
          flag,
          isUnknown: !flags.has(inner),
          isForSecurity,
          setting: innerSetting,
        },
      ];
    });
  });
}

/**
 * Guesses the flag that an unknown name in a security group means. People write the names of flags there,
 * with or without `peer-`.
 */
function guessFlag(group: string, name: string): string {
  const side = group.includes("peer") ? "peer" : "client";
  const flags = new Map(Object.entries(GROUPS[`${side}-transport-security`]!));
  if (name.endsWith("skip-client-san-verification")) return "peer-skip-client-san-verification";
  const appliesToBothSides = /^(?:cipher-suites|tls-m..-version)$/.test(name);
  if (side === "client" || appliesToBothSides || name.startsWith("peer-")) return flags.get(name) ?? name;
  return flags.get(name) ?? `peer-${name}`;
}

function flagOf(path: string, source: string, name: string, setting: Setting): GivenFlag[] {
  if (isSettings(setting)) throw configFileError(path, `${source} needs a single value`);
  const text = formatSetting(name, setting);
  // Only an empty token means something else than no token.
  return text === "" && name !== "initial-cluster-token" ? [] : [{ source, name, value: text }];
}

function formatSetting(name: string, setting: Exclude<Setting, Settings>): string {
  return [setting]
    .flat()
    .map((single) => formatSingleValue(name, single))
    .join(",");
}

/**
 * Returns the value as a flag has it. A file has durations in nanoseconds, and more words for true and false.
 */
function formatSingleValue(name: string, { value, text }: SingleValue): string {
  const kind = etcdFlag(name)?.value;
  // The retention is a text only because it may also be a duration.
  if (kind === "text" && name !== "auto-compaction-retention") return text;
  if (kind === "duration" && typeof value === "number") return `${BigInt(Math.round(value))}ns`;
  if (kind === "switch" && typeof value === "string") {
    if (/^(?:y|yes|on)$/i.test(value)) return "true";
    if (/^(?:n|no|off)$/i.test(value)) return "false";
  }
  return String(value);
}

function configFileError(path: string, allowed: string, mayBeTransient = false): ConfigurationError {
  return new ConfigurationError([
    { source: `--config-file ${path}`, given: undefined, allowed, isTransient: mayBeTransient },
  ]);
}
