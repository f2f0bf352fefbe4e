import { QuorateClient, type Credentials } from "@quorate/client";
import type { BrokerTlsSettings } from "@quorate/transport-nats";
import { EndpointPool } from "../endpoints/endpoint-pool";
import { endpointSettings } from "../endpoints/endpoint-settings";
import { EndpointTransport } from "../endpoints/endpoint-transport";
import type { ClusterAddress, ConnectionFlags } from "./cluster-address";
import { resolveClusterAddress, resolveEndpointFlags, parseRequestTimeoutMs } from "./cluster-resolver";
import { resolveCredentials } from "./credentials";
import { BrokerDenialGuard } from "./broker-denial-guard";
import { brokerError } from "./unreachable-broker";

/** How a command is connected to its cluster. */
export interface ConnectionInfo {
  /** The brokers' addresses. Empty if the command connected to gRPC endpoints (`--endpoints`). */
  readonly servers: readonly string[];
  readonly tls?: BrokerTlsSettings;
  /** True for a development cluster, which `quorate dev` runs. */
  readonly isDevelopment: boolean;
  /** The cluster's name. It is unknown if the command connected to gRPC endpoints (`--endpoints`). */
  readonly cluster?: string;
  /** The gRPC transport. Set only if the command connected with `--endpoints`. */
  readonly transport?: EndpointTransport;
}

/**
 * Connects to the cluster that the flags choose, and runs `action` with the client.
 *
 * @throws {CommandError} The cluster can't be reached.
 * @throws The errors of `action`.
 */
export async function withClient<T>(
  flags: ConnectionFlags,
  action: (client: QuorateClient, connection: ConnectionInfo) => Promise<T>,
): Promise<T> {
  const endpointFlags = resolveEndpointFlags(flags, process.env);
  if (endpointFlags !== undefined) return await withEndpoints(endpointFlags, action);
  const credentials = await resolveLogin(flags);
  const address = await resolveClusterAddress(flags);
  const { servers, cluster, isDevelopment } = address;
  const denialGuard = new BrokerDenialGuard();
  await using client = await connect(address, { denied: denialGuard, credentials });
  return await denialGuard.guard(
    action(client, { servers: servers.split(","), tls: address.flags, isDevelopment, cluster }),
  );
}

async function resolveLogin(
  flags: ConnectionFlags,
  env: NodeJS.ProcessEnv = process.env,
): Promise<Credentials | undefined> {
  const credentials = await resolveCredentials(flags, env);
  return credentials && flags.healthIsEnough === true
    ? { ...credentials, healthIsEnough: true }
    : credentials;
}

/**
 * Runs `action` with a client that is connected to the gRPC addresses in `--endpoints`.
 *
 * @param env The environment variables, which may provide the user and the password.
 */
export async function withEndpoints<T>(
  flags: ConnectionFlags & { readonly endpoints: string },
  action: (client: QuorateClient, connection: ConnectionInfo) => Promise<T>,
  env: NodeJS.ProcessEnv = process.env,
): Promise<T> {
  using pool = new EndpointPool(endpointSettings(flags));
  const timeoutMs = parseRequestTimeoutMs(flags);
  const credentials = await resolveLogin(flags, env);
  await pool.connection();
  const transport = new EndpointTransport(pool);
  // gRPC requests don't contain the cluster's name, so a placeholder is enough.
  await using client = new QuorateClient(
    { cluster: "endpoints", timeoutMs, credentials },
    { transport, changesSharedLeases: flags.changesSharedLeases === true },
  );
  return await action(client, { servers: [], isDevelopment: false, transport });
}

/**
 * Calls `connect`. If the broker rejects credentials that were found on this machine (and not given by the
 * user), connects again without credentials.
 */
export async function withDiscoveredLogin<T>(
  address: ClusterAddress,
  connect: (address: ClusterAddress) => Promise<T>,
): Promise<T> {
  try {
    return await connect(address);
  } catch (error) {
    if (!address.isLoginDiscovered || (error as { code?: unknown }).code !== "broker-refused") throw error;
    const { brokerCredentials: _refusedCredentials, ...flags } = address.flags;
    return await connect({ ...address, flags, isLoginDiscovered: false });
  }
}

async function connect(
  address: ClusterAddress,
  {
    denied: denialGuard,
    credentials,
  }: { readonly denied: BrokerDenialGuard; readonly credentials: Credentials | undefined },
): Promise<QuorateClient> {
  try {
    return await withDiscoveredLogin(address, ({ servers, cluster, timeoutMs, flags }) => {
      const { brokerCredentials, brokerTrustedCaFile, brokerCertFile, brokerKeyFile } = flags;
      const tls = { trustedCaFile: brokerTrustedCaFile, certFile: brokerCertFile, keyFile: brokerKeyFile };
      return QuorateClient.connect(
        {
          servers: servers.split(","),
          cluster,
          checkCluster: false, // if a request gets no response, the command diagnoses the reason itself
          name: "quorate-cli",
          timeoutMs,
          credentials,
          credentialsFile: brokerCredentials,
          ...(Object.values(tls).some((file) => file !== undefined) && { tls }),
          onDenied: (subject) => {
            const isOptionalOverviewRequest =
              flags.isOverviewOptional === true && subject.endsWith(".maintenance.overview");
            if (!isOptionalOverviewRequest) denialGuard.reportDenied(subject);
          },
        },
        {
          staysWithoutLeader: flags.followsQuorum !== true,
          changesSharedLeases: flags.changesSharedLeases === true,
        },
      );
    });
  } catch (cause) {
    throw brokerError(address, cause);
  }
}
