/**
 * Like etcd, a member ignores flags and variables when it has a configuration file, and settings whose names
 * it doesn't know. If such a setting is for security, the member would admit more than its operator expects.
 * So it starts only if the setting asks for nothing that isn't in force anyway. Many files repeat a
 * restriction under a wrong name, such as `ca-file` beside `trusted-ca-file`.
 */
import { resolve } from "node:path";
import { flagName, isEncryptedUrl, type ConfigurationProblem, type OptionDefinition } from "@quorate/options";
import { ETCD_FLAGS, etcdFlag } from "./etcd-flag-table";
import type { GivenFlag } from "./etcd-flags";
import { goBoolean } from "./go-values";
import { MEMBER_OPTIONS } from "./member-option-definitions";

/** A setting without an effect. `name` is the flag that its author has meant, if that can be told. */
export interface IgnoredSetting extends GivenFlag {
  /** Why it has no effect, and what to do. */
  readonly why: string;
  /** Set if it stands in a security group, which makes it a security setting whatever its name. */
  readonly isForSecurity?: boolean;
}

/** Names of etcd 3.3 and before. */
const FORMER_NAMES: Readonly<Record<string, string | undefined>> = {
  "ca-file": "trusted-ca-file",
  "peer-ca-file": "peer-trusted-ca-file",
};
const OWN_SECURITY_FLAG = /^(?:nats-clients|audit-log(?:-subject)?|broker-(?:credentials|.*-file))$/;
/** Without these, a member is stricter, or only uses other certificates of its own. */
const HARMLESS = ["peer-skip-client-san-verification", "self-signed-cert-validity"];
/** Each of these switches asks for no more than the flag beside it. */
const IMPLIED_BY: Readonly<Record<string, string | undefined>> = {
  "client-cert-auth": "trusted-ca-file",
  "peer-client-cert-auth": "peer-trusted-ca-file",
  "auto-tls": "cert-file",
  "peer-auto-tls": "peer-cert-file",
};
const DEFAULTS = new Map(
  Object.entries<OptionDefinition>(MEMBER_OPTIONS).map(([name, option]) => [
    option.flag ?? flagName(name),
    option.default as string | number | boolean | readonly string[] | undefined,
  ]),
);

/**
 * Returns a problem for each ignored setting without which the member must not start.
 *
 * @param effectiveFlags The flags that are in force.
 */
export function unmetSettings(
  ignored: readonly IgnoredSetting[],
  effectiveFlags: readonly GivenFlag[],
): ConfigurationProblem[] {
  const valueOf = (name: string): string =>
    effectiveFlags.findLast((flag) => flag.name === name)?.value ?? String(DEFAULTS.get(name) ?? "");
  return ignored
    .filter((setting) => !isMet({ ...setting, name: FORMER_NAMES[setting.name] ?? setting.name }, valueOf))
    .map(({ source, why }) => ({ source, given: undefined, allowed: `would have no effect: ${why}` }));
}

function isMet(setting: IgnoredSetting, valueOf: (name: string) => string): boolean {
  const { name, value = "true" } = setting;
  const inForce = valueOf(name);
  if (name === "listen-nats-url" && value === "off") return inForce === value;
  if (/^listen-.*-urls?$/.test(name)) return !areEncrypted(value) || areEncrypted(inForce);
  if (!isForSecurity(setting) || value === "" || value === "*" || goBoolean(value) === false) return true;
  const implyingFlag = IMPLIED_BY[name];
  if (implyingFlag !== undefined) return goBoolean(inForce) === true || valueOf(implyingFlag) !== "";
  if (name.endsWith("-file")) return inForce !== "" && resolve(inForce) === resolve(value);
  return value.split(",").sort().join() === inForce.split(",").sort().join();
}

function isForSecurity({ name, isForSecurity = false }: IgnoredSetting): boolean {
  if (HARMLESS.includes(name) || etcdFlag(name)?.effect.kind === "ignored") return false;
  const isOfEtcd = Object.hasOwn(ETCD_FLAGS.Security, name) || Object.hasOwn(ETCD_FLAGS.Auth, name);
  return isForSecurity || isOfEtcd || OWN_SECURITY_FLAG.test(name);
}

function areEncrypted(urls: string): boolean {
  return urls.split(",").every((url) => isEncryptedUrl(url.trim()));
}
