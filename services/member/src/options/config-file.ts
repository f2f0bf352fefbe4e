import { readFileSync } from "node:fs";
import { editedText, fileKindOf, pushAll, messageOf } from "@quorate/base";
import { ConfigurationError } from "@quorate/service";
import { parse } from "yaml";
import { plainName, type GivenFlag } from "./etcd-flags";
import { etcdFlag } from "./etcd-flag-table";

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

export interface ConfigurationFile {
  readonly given: readonly GivenFlag[];
  /** Settings that no flag has. */
  readonly unknown: readonly string[];
}

/**
 * Reads a configuration file in etcd's format, which is YAML with the names of flags.
 *
 * @param isFlag Says whether a member has a flag of this name. etcd ignores unknown settings.
 * @throws {ConfigurationError} The file can't be read, or has another format.
 */
export function flagsOfFile(path: string, isFlag: (name: string) => boolean): ConfigurationFile {
  const content = yamlIn(path);
  if (content === null || content === undefined) return { given: [], unknown: [] };
  if (!isMapping(content)) throw unusable(path, "needs names of flags and their values");
  const given: GivenFlag[] = [];
  const unknown: string[] = [];
  const take = (source: string, flag: string | undefined, value: unknown): void => {
    if (value === null || value === undefined) return;
    const name = flag === undefined ? undefined : plainName(flag);
    if (name === undefined || !isFlag(name)) unknown.push(source);
    else pushAll(given, flagOf(path, { source, name, value }));
  };
  for (const [name, value] of Object.entries(content)) {
    const group = GROUPS[name];
    if (group === undefined) take(name, name, value);
    else if (isMapping(value))
      for (const [inner, innerValue] of Object.entries(value))
        take(`${name}.${inner}`, group[inner], innerValue);
    else if (value !== null) throw unusable(path, `${name} needs names and their values`);
  }
  return { given, unknown };
}

function yamlIn(path: string): unknown {
  let kind: string | undefined;
  try {
    // eslint-disable-next-line quorate/no-blocking-calls -- runs only at the start, or in a command
    const bytes = readFileSync(path);
    kind = fileKindOf(bytes);
    if (kind === undefined) return parse(editedText(bytes), { uniqueKeys: false });
  } catch (error) {
    throw unusable(path, `cannot be read: ${messageOf(error)}`);
  }
  throw unusable(path, `is ${kind}, not YAML`);
}

function flagOf(
  path: string,
  { source, name, value }: { readonly source: string; readonly name: string; readonly value: unknown },
): GivenFlag[] {
  if (isMapping(value)) throw unusable(path, `${source} needs a single value`);
  const text = Array.isArray(value) ? value.map(String).join(",") : textOf(name, value);
  // Only an empty token means something else than no token.
  return text === "" && name !== "initial-cluster-token" ? [] : [{ source, name, value: text }];
}

/** Returns the value as a flag has it. A file has durations in nanoseconds, and more words for true and false. */
function textOf(name: string, value: unknown): string {
  const kind = etcdFlag(name)?.value;
  if (kind === "duration" && typeof value === "number") return `${BigInt(Math.round(value))}ns`;
  if (kind === "switch" && typeof value === "string") {
    if (/^(?:y|yes|on)$/i.test(value)) return "true";
    if (/^(?:n|no|off)$/i.test(value)) return "false";
  }
  return String(value as string | number | boolean);
}

function unusable(path: string, allowed: string): ConfigurationError {
  return new ConfigurationError([{ source: `--config-file ${path}`, given: undefined, allowed }]);
}

function isMapping(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}
