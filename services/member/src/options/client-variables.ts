import type { Environment } from "@quorate/options";

const BROKER_LOGIN_VARIABLES = [
  "QUORATE_BROKER_CREDENTIALS",
  "QUORATE_BROKER_TRUSTED_CA_FILE",
  "QUORATE_BROKER_CERT_FILE",
  "QUORATE_BROKER_KEY_FILE",
];

/**
 * Returns a member's environment without the variables that are meant for client commands such as `quorate
 * get`. A shell that exports those variables must not keep a member from starting its own broker.
 */
export function withoutClientVariables(
  argv: readonly string[],
  env: Environment,
): { readonly env: Environment; readonly warnings: readonly string[] } {
  const usesExternalBrokers =
    argv.some((arg) => /^--?nats-url(=|$)/.test(arg)) || Boolean(env["ETCD_NATS_URL"]);
  // With --nats-url, the member logs in at external brokers, so the broker login variables may be meant for
  // it.
  const ignoredNames = ["QUORATE_NATS_URL", ...(usesExternalBrokers ? [] : BROKER_LOGIN_VARIABLES)].filter(
    (name) => Boolean(env[name]),
  );
  if (ignoredNames.length === 0) return { env, warnings: [] };
  const keptVariables = Object.entries(env).filter(([name]) => !ignoredNames.includes(name));
  const remedy = usesExternalBrokers ? "" : "; to use brokers that run already, give --nats-url";
  return {
    env: Object.fromEntries(keptVariables),
    warnings: [
      `${ignoredNames.join(", ")} is for the client commands and has no effect on a member${remedy}`,
    ],
  };
}
