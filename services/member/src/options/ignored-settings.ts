/**
 * Keeps a member from starting with a security setting that would be silently ignored.
 *
 * Like etcd, a member ignores flags and variables when it has a configuration file. It also ignores settings
 * with unknown names. If an ignored setting is about security, the member would allow more access than its
 * operator expects.
 *
 * So the member starts only if the settings in force already provide what the ignored setting asks for. They
 * often do, because many files repeat a restriction under a wrong name, such as `ca-file` beside
 * `trusted-ca-file`.
 */
import { resolve } from "node:path";
import { flagName, isEncryptedUrl, type ConfigurationProblem, type OptionDefinition } from "@quorate/options";
import { ETCD_FLAGS, etcdFlag } from "./etcd-flag-table";
import type { GivenFlag } from "./etcd-flags";
import { goBoolean } from "./go-values";
import { MEMBER_OPTIONS } from "./member-option-definitions";

/** A setting that has no effect. `name` is the flag that its author meant, if that can be guessed. */
export interface IgnoredSetting extends GivenFlag {
  /** Why the setting has no effect, and what the operator should do. */
  readonly why: string;
  /**
   * Set if the setting is in a `*-transport-security` section of the file. It then counts as a security
   * setting, whatever its name.
   */
  readonly isForSecurity?: boolean;
}

/** Maps flag names of etcd 3.3 and earlier to their current names. */
const CURRENT_NAME_BY_OLD_NAME: Readonly<Record<string, string | undefined>> = {
  "ca-file": "trusted-ca-file",
  "peer-ca-file": "peer-trusted-ca-file",
};
/** Matches the security flags that Quorate has and etcd doesn't. */
const QUORATE_SECURITY_FLAG = /^(?:nats-clients|audit-log(?:-subject)?|broker-(?:credentials|.*-file))$/;
/**
 * Security flags that are safe to ignore. Ignoring one only makes a member stricter, or changes the
 * certificates that it generates for itself.
 */
const SAFE_TO_IGNORE = ["peer-skip-client-san-verification", "self-signed-cert-validity"];
/**
 * Maps each boolean security flag to the flag that makes it redundant. For example, `--trusted-ca-file`
 * already requires client certificates, so an ignored `--client-cert-auth` changes nothing.
 */
const IMPLIED_BY: Readonly<Record<string, string | undefined>> = {
  "client-cert-auth": "trusted-ca-file",
  "peer-client-cert-auth": "peer-trusted-ca-file",
  "auto-tls": "cert-file",
  "peer-auto-tls": "peer-cert-file",
};
const DEFAULT_BY_FLAG = new Map(
  Object.entries<OptionDefinition>(MEMBER_OPTIONS).map(([name, option]) => [
    option.flag ?? flagName(name),
    option.default as string | number | boolean | readonly string[] | undefined,
  ]),
);

/**
 * Returns a problem for each ignored security setting that the effective flags don't satisfy. The member must
 * not start with such a problem.
 *
 * @param effectiveFlags The flags that are in force.
 */
export function unmetSettings(
  ignored: readonly IgnoredSetting[],
  effectiveFlags: readonly GivenFlag[],
): ConfigurationProblem[] {
  const effectiveValueOf = (name: string): string =>
    effectiveFlags.findLast((flag) => flag.name === name)?.value ?? String(DEFAULT_BY_FLAG.get(name) ?? "");
  return ignored
    .filter(
      (setting) =>
        !isSatisfiedAnyway(
          { ...setting, name: CURRENT_NAME_BY_OLD_NAME[setting.name] ?? setting.name },
          effectiveValueOf,
        ),
    )
    .map(({ source, why }) => ({ source, given: undefined, allowed: `would have no effect: ${why}` }));
}

function isSatisfiedAnyway(setting: IgnoredSetting, effectiveValueOf: (name: string) => string): boolean {
  const { name, value = "true" } = setting;
  const effectiveValue = effectiveValueOf(name);
  if (name === "listen-nats-url" && value === "off") return effectiveValue === value;
  if (/^listen-.*-urls?$/.test(name)) return !areEncrypted(value) || areEncrypted(effectiveValue);
  if (!isForSecurity(setting) || value === "" || value === "*" || goBoolean(value) === false) return true;
  const implyingFlag = IMPLIED_BY[name];
  if (implyingFlag !== undefined)
    return goBoolean(effectiveValue) === true || effectiveValueOf(implyingFlag) !== "";
  if (name.endsWith("-file")) return effectiveValue !== "" && resolve(effectiveValue) === resolve(value);
  return value.split(",").sort().join() === effectiveValue.split(",").sort().join();
}

function isForSecurity({ name, isForSecurity = false }: IgnoredSetting): boolean {
  if (SAFE_TO_IGNORE.includes(name) || etcdFlag(name)?.effect.kind === "ignored") return false;
  const isEtcdSecurityFlag = Object.hasOwn(ETCD_FLAGS.Security, name) || Object.hasOwn(ETCD_FLAGS.Auth, name);
  return isForSecurity || isEtcdSecurityFlag || QUORATE_SECURITY_FLAG.test(name);
}

function areEncrypted(urls: string): boolean {
  return urls.split(",").every((url) => isEncryptedUrl(url.trim()));
}
