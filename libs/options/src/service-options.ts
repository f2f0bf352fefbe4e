import type * as z from "zod";
import type { OptionDefinition, OptionsOf } from "./define-options";
import { clusterNameFromToken } from "./cluster-token";
import { listenUrl } from "./listen-url";
import { LOG_OPTIONS } from "./log-options";
import { checkTlsSettings, PROBE_TLS_SETTINGS, type TlsSettings } from "./tls-settings";
import { brokerAddress, integer, listOf, matching, text } from "./schemas";

/**
 * The options with which a process logs in to the brokers. As an alternative, a broker's URL can contain a
 * user and a password.
 */
export const BROKER_OPTIONS = {
  brokerCredentials: {
    schema: text().optional(),
    description:
      "File with this process's secret for the brokers: an nkey seed, as quorate broker-config writes it, USER:PASSWORD, or a creds file from nsc",
  },
  brokerTrustedCaFile: {
    schema: text().optional(),
    description:
      "PEM file with the CA that signs the brokers' certificates; for tls:// addresses and brokers that require TLS",
  },
  brokerCertFile: {
    schema: text().optional(),
    description: "PEM file with this process's client certificate, for brokers that ask for one",
  },
  brokerKeyFile: {
    schema: text().optional(),
    description: "PEM file with the private key of --broker-cert-file",
  },
} as const;

/** The options that all services have. Each service spreads them into its own definitions. */
export const SERVICE_OPTIONS = {
  cluster: {
    schema: matching(/[A-Za-z0-9_-]{1,64}/, "1 to 64 letters, digits, '_' or '-'"),
    description: "Name of the cluster; part of every NATS subject",
    default: "default",
    // `quorate member` calls this option --initial-cluster-token, as etcd does, so that name is accepted here
    // too.
    alias: {
      flag: "initial-cluster-token",
      schema: matching(/.*/s, "any text").transform(clusterNameFromToken),
    },
  },
  natsUrl: {
    schema: listOf(brokerAddress),
    mayHoldPassword: true,
    description: "Addresses of the NATS servers (brokers)",
    default: ["nats://127.0.0.1:4222"],
  },
  ...BROKER_OPTIONS,
  brokerWaitMs: {
    schema: integer(0, 86_400_000),
    description: "How long to try to reach a broker at the start",
    unit: "ms",
    default: 30_000,
  },
  ...LOG_OPTIONS,
} as const;

/** The options of services whose HTTP server has only health probes and metrics. */
export const PROBE_OPTIONS = {
  listenMetricsUrls: {
    schema: listOf(listenUrl).optional(),
    description:
      "Addresses that serve /livez, /readyz, /health and /metrics. Unless given, these endpoints are not served",
  },
  ...PROBE_TLS_SETTINGS,
} as const;

/**
 * The default values of {@link PROBE_OPTIONS}, with which a service serves no health probes and no metrics.
 */
export const NO_PROBES = Object.fromEntries(
  Object.entries<OptionDefinition>(PROBE_OPTIONS).map(([name, option]) => [name, option.default]),
) as OptionsOf<typeof PROBE_OPTIONS>;

/** Returns an error message for each invalid combination of {@link PROBE_OPTIONS}. */
export function checkProbeOptions(
  options: TlsSettings & { readonly listenMetricsUrls?: readonly string[] | undefined },
): string[] {
  return checkTlsSettings(options, options.listenMetricsUrls ?? []);
}

/**
 * Returns the definition of the option `--name`.
 *
 * @param defaultName The name of the service.
 */
export function processNameOption(defaultName: string): OptionDefinition<z.ZodType<string>> {
  return {
    schema: matching(/[^,=\p{Cc}]{1,255}/u, "up to 255 characters without , and ="),
    description: "Name of this process in its logs and on the broker",
    default: defaultName,
  };
}
