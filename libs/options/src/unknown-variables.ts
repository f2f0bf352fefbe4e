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
 * Returns the names of the `QUORATE_*` environment variables that are set, but not among `knownNames`. An
 * empty variable counts as unset.
 */
export function unknownVariables(env: Environment, knownNames: readonly string[]): string[] {
  return Object.keys(env).filter(
    (name) =>
      name.startsWith("QUORATE_") && env[name] && !knownNames.includes(name) && !CLI_VARIABLES.includes(name),
  );
}

/**
 * Returns a warning that lists the unknown environment variables, if there are any. Unknown variables are not
 * an error, because several programs can share an environment, and Kubernetes sets such variables for a
 * Service named quorate or etcd.
 */
export function variableWarnings(unknownNames: readonly string[]): string[] {
  if (unknownNames.length === 0) return [];
  return [
    `ignoring ${unknownNames.join(", ")}: this program has no such option; --help lists those that it has`,
  ];
}
