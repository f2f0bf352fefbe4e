import type { Environment } from "./define-options";

/**
 * The variables that the client commands and the image's health check read. These programs often run in the
 * environment of a member or a service.
 */
const CLI_VARIABLES = [
  "QUORATE_ADMIN_DIR",
  "QUORATE_CLUSTER",
  "QUORATE_FENCING_TOKEN",
  "QUORATE_HEALTH_URL",
  "QUORATE_PASSWORD",
  "QUORATE_USER",
];

/**
 * Returns the names of the `QUORATE_*` variables that are set, but not among `known`. An empty one counts as
 * unset.
 */
export function unknownVariables(env: Environment, known: readonly string[]): string[] {
  return Object.keys(env).filter(
    (name) =>
      name.startsWith("QUORATE_") && env[name] && !known.includes(name) && !CLI_VARIABLES.includes(name),
  );
}

/**
 * Returns a warning that lists the unknown variables, if there are any. They are not refused, because
 * programs can share an environment, and Kubernetes sets such variables for a Service with the name quorate
 * or etcd.
 */
export function variableWarnings(unknown: readonly string[]): string[] {
  if (unknown.length === 0) return [];
  return [`ignoring ${unknown.join(", ")}: this program has no such option; --help lists those that it has`];
}
