import type { Environment } from "./define-options";

/**
 * The environment variables that the CLI's client commands and the Docker image's health check read. They
 * don't count as unknown, because these programs often run in the environment of a member or a service.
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
 * an error, for two reasons. Several programs can share an environment. And Kubernetes sets `QUORATE_*` or
 * `ETCD_*` variables for a Service named quorate or etcd.
 */
export function variableWarnings(unknownNames: readonly string[]): string[] {
  if (unknownNames.length === 0) return [];
  return [
    `ignoring ${unknownNames.join(", ")}: this program has no such option; --help lists those that it has`,
  ];
}
