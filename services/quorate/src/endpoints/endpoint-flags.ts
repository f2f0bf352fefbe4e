import { Option, type Command } from "commander";

/** etcdctl's flags for connecting to gRPC endpoints. */
export interface EndpointFlags {
  readonly endpoints?: string;
  readonly cacert?: string;
  readonly cert?: string;
  readonly key?: string;
  readonly insecureSkipTlsVerify?: boolean;
  /** "true" or "false". With "false", addresses without a scheme use TLS. */
  readonly insecureTransport?: string;
  readonly dialTimeout?: string;
  readonly commandTimeout?: string;
  readonly maxRequestBytes?: string;
  /** The size limit for a response. */
  readonly maxRecvBytes?: string;
}

/**
 * Adds the flags for connecting to gRPC endpoints. The flags have the same names and environment variables as
 * in etcdctl.
 */
export function addEndpointOptions(command: Command): Command {
  return command
    .option(
      "--endpoints <addresses>",
      "client addresses of the cluster, with commas, instead of --nats-url (env ETCDCTL_ENDPOINTS)",
    )
    .option("--cacert <file>", "file with the CA of the certificates at --endpoints (env ETCDCTL_CACERT)")
    .option("--cert <file>", "file with this user's certificate for --endpoints (env ETCDCTL_CERT)")
    .option("--key <file>", "file with the key of that certificate (env ETCDCTL_KEY)")
    .option("--insecure-skip-tls-verify", "don't check the certificates at --endpoints; only for tests")
    .option("--dial-timeout <time>", "longest wait for a connection to --endpoints (2s)")
    .addOption(new Option("--insecure-transport [boolean]", "false: use TLS at --endpoints").hideHelp())
    .addOption(new Option("--command-timeout <time>", "the same as --timeout, like 5s").hideHelp());
}
