import type { Environment } from "@quorate/options";

const LOGIN_VARIABLES = [
  "QUORATE_BROKER_CREDENTIALS",
  "QUORATE_BROKER_TRUSTED_CA_FILE",
  "QUORATE_BROKER_CERT_FILE",
  "QUORATE_BROKER_KEY_FILE",
];

/**
 * Removes the variables from a member's environment that client commands such as `quorate get` use. A shell
 * that exports them must not keep a member from starting its own broker.
 */
export function withoutClientVariables(
  argv: readonly string[],
  env: Environment,
): { readonly env: Environment; readonly warnings: readonly string[] } {
  const usesBrokers = argv.some((arg) => /^--?nats-url(=|$)/.test(arg)) || Boolean(env["ETCD_NATS_URL"]);
  // With --nats-url the variables for the login may be meant for the member.
  const ignored = ["QUORATE_NATS_URL", ...(usesBrokers ? [] : LOGIN_VARIABLES)].filter((name) =>
    Boolean(env[name]),
  );
  if (ignored.length === 0) return { env, warnings: [] };
  const kept = Object.entries(env).filter(([name]) => !ignored.includes(name));
  const remedy = usesBrokers ? "" : "; to use brokers that run already, give --nats-url";
  return {
    env: Object.fromEntries(kept),
    warnings: [`${ignored.join(", ")} is for the client commands and has no effect on a member${remedy}`],
  };
}
