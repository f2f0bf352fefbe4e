import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";

/** "required": these suites fail without Docker instead of being skipped. */
const REQUIRED_VARIABLE = "QUORATE_CONTAINERS";
/** Set by the global setup: the reason to skip the specs, or the error of the setup. */
const SKIPPED_VARIABLE = "QUORATE_CONTAINERS_SKIPPED";
const FAILED_VARIABLE = "QUORATE_CONTAINERS_FAILED";

export const isRequired = (): boolean => process.env[REQUIRED_VARIABLE] === "required";

/** The reason to skip these suites. `undefined`: they run. */
export const skippedBecause = (): string | undefined => process.env[SKIPPED_VARIABLE];

export function skip(reason: string): void {
  process.env[SKIPPED_VARIABLE] = reason;
}

/**
 * Lets every spec here fail. An error thrown by the global setup would end the specs of all other directories
 * too.
 */
export function fail(reason: string): void {
  process.env[FAILED_VARIABLE] = reason;
}

/** @throws {Error} The global setup has failed. */
export function checkSetUp(): void {
  const reason = process.env[FAILED_VARIABLE];
  if (reason !== undefined) throw new Error(reason);
}

/** The parts that this machine lacks for suites in containers, in a few words. `undefined`: none. */
export function whatIsMissing(): string | undefined {
  const { status, stderr, error } = spawnSync("docker", ["info", "--format", "{{.ServerVersion}}"], {
    encoding: "utf8",
  });
  if (error !== undefined) return `docker cannot be run (${error.message})`;
  if (status !== 0) return `Docker does not answer (${stderr.trim().split("\n").at(-1) ?? ""})`;
  if (process.getuid?.() !== 0) return "only root may filter packets in the containers' network namespaces";
  const tools = ["nsenter", "iptables", "ip", "tc"].filter((tool) => programOf(tool) === undefined);
  if (tools.length > 0) return `${tools.join(", ")} not found, by which networks are broken`;
  return undefined;
}

/** The path of an administrator's program, which may be missing from a user's PATH. */
export function programOf(name: string): string | undefined {
  return [...(process.env["PATH"] ?? "").split(":"), "/usr/sbin", "/sbin"]
    .map((directory) => `${directory}/${name}`)
    .find((path) => path !== `/${name}` && existsSync(path));
}
