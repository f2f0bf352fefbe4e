import { editedText, fileKindOf, pushAll, messageOf } from "@quorate/base";
import { readSmallFile } from "@quorate/files";
import { ConfigurationError } from "@quorate/service";
import { plainName, type GivenFlag } from "./etcd-flags";
import { etcdFlag } from "./etcd-flag-table";
import { isSettings, settingsIn, type Setting, type Settings, type SingleValue } from "./yaml-settings";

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

/** These groups restrict who may connect. A member that ignored one of their settings would let in more than its operator expects. */
const SECURITY_GROUPS = ["client-transport-security", "peer-transport-security"];
/** A member may ignore this setting, because it only weakens a check. */
const WEAKENS = "skip-client-san-verification";

export interface ConfigurationFile {
  readonly given: readonly GivenFlag[];
  /** Settings that no flag has, or that stand in a later document of the file. */
  readonly unknown: readonly string[];
}

/** One setting of the file. */
interface Line {
  /** Its name, behind that of its group. */
  readonly source: string;
  /** `undefined`: it has no effect. */
  readonly flag: string | undefined;
  readonly setting: Setting;
}

/**
 * Reads a configuration file in etcd's format, which is YAML with the names of flags.
 *
 * @param isFlag Says whether a member has a flag of this name. etcd ignores unknown settings.
 * @throws {ConfigurationError} The file can't be read, has another format, or has a setting for security that would have no effect.
 */
export function flagsOfFile(path: string, isFlag: (name: string) => boolean): ConfigurationFile {
  const given: GivenFlag[] = [];
  const unknown: string[] = [];
  for (const [at, document] of documentsIn(path).entries()) {
    for (const { source, flag, setting } of linesOf(path, document)) {
      // etcd reads only the first document.
      if (at === 0 && flag !== undefined && isFlag(flag)) pushAll(given, flagOf(path, source, flag, setting));
      else if (!restricts(source, setting)) unknown.push(source);
      else {
        const why = at === 0 ? "a member has no such setting" : "it stands behind a line with ---";
        throw unusable(path, `has ${source}, which would have no effect: ${why}`);
      }
    }
  }
  return { given, unknown };
}

function documentsIn(path: string): Settings[] {
  let kind: string | undefined;
  try {
    // eslint-disable-next-line quorate/no-blocking-calls -- runs only at the start, or in a command
    const bytes = readSmallFile(path);
    kind = fileKindOf(bytes);
    if (kind === undefined) return settingsIn(editedText(bytes));
  } catch (error) {
    throw unusable(
      path,
      `cannot be read: ${messageOf(error)}`,
      (error as NodeJS.ErrnoException).syscall !== undefined,
    );
  }
  throw unusable(path, `is ${kind}, not YAML`);
}

function linesOf(path: string, document: Settings): Line[] {
  return [...document].flatMap(([name, setting]): Line[] => {
    if (setting === undefined) return [];
    if (!Object.hasOwn(GROUPS, name)) return [{ source: name, flag: plainName(name), setting }];
    if (!isSettings(setting)) throw unusable(path, `${name} needs names and their values`);
    const flags = new Map(Object.entries(GROUPS[name]!));
    return [...setting].flatMap(([inner, each]) =>
      each === undefined ? [] : [{ source: `${name}.${inner}`, flag: flags.get(inner), setting: each }],
    );
  });
}

/** True for a setting of a security group that asks for something. An empty or false one doesn't. */
function restricts(source: string, setting: Setting): boolean {
  if (!SECURITY_GROUPS.some((group) => source.startsWith(`${group}.`)) || source.endsWith(WEAKENS))
    return false;
  return isSettings(setting) || [setting].flat().some(({ value }) => value !== "" && value !== false);
}

function flagOf(path: string, source: string, name: string, setting: Setting): GivenFlag[] {
  if (isSettings(setting)) throw unusable(path, `${source} needs a single value`);
  const text = [setting]
    .flat()
    .map((single) => textOf(name, single))
    .join(",");
  // Only an empty token means something else than no token.
  return text === "" && name !== "initial-cluster-token" ? [] : [{ source, name, value: text }];
}

/** Returns the value as a flag has it. A file has durations in nanoseconds, and more words for true and false. */
function textOf(name: string, { value, text }: SingleValue): string {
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

function unusable(path: string, allowed: string, mayPass = false): ConfigurationError {
  return new ConfigurationError([{ source: `--config-file ${path}`, given: undefined, allowed, mayPass }]);
}
