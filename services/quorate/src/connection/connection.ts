import { QuorateClient, type Credentials } from "@quorate/client";
import type { BrokerTlsSettings } from "@quorate/transport-nats";
import { EndpointPool } from "../endpoints/endpoint-pool";
import { endpointSettings } from "../endpoints/endpoint-settings";
import { EndpointTransport } from "../endpoints/endpoint-transport";
import type { ClusterAddress, ConnectionFlags } from "./cluster-address";
import { resolveClusterAddress, resolveEndpointFlags, parseRequestTimeoutMs } from "./cluster-resolver";
import { resolveCredentials } from "./credentials";
import { DeniedRequest } from "./denied-request";
import { brokerError } from "./unreachable-broker";

/** How a command is connected to its cluster. */
export interface ConnectionInfo {
  /** The brokers' addresses. None if the cluster was reached at a client address. */
  readonly servers: readonly string[];
  readonly tls?: BrokerTlsSettings;
  /** Whether it is the cluster of `quorate dev`. */
  readonly isDevelopment: boolean;
  /** The cluster's name. It is unknown when connected to a client address. */
  readonly cluster?: string;
  /** The gRPC transport. Set only when connected to a client address. */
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
  const endpoints = resolveEndpointFlags(flags, process.env);
  if (endpoints !== undefined) return await withEndpoints(endpoints, action);
  const credentials = await loginOf(flags);
  const address = await resolveClusterAddress(flags);
  const { servers, cluster, isDevelopment } = address;
  const denied = new DeniedRequest();
  await using client = await connect(address, { denied, credentials });
  return await denied.guard(
    action(client, { servers: servers.split(","), tls: address.flags, isDevelopment, cluster }),
  );
}

async function loginOf(
  flags: ConnectionFlags,
  env: NodeJS.ProcessEnv = process.env,
): Promise<Credentials | undefined> {
  const credentials = await resolveCredentials(flags, env);
  return credentials && flags.healthIsEnough === true
    ? { ...credentials, healthIsEnough: true }
    : credentials;
}

/**
 * Runs `action` with a client of the cluster at `--endpoints`.
 *
 * @param env May have the user and the password.
 */
export async function withEndpoints<T>(
  flags: ConnectionFlags & { readonly endpoints: string },
  action: (client: QuorateClient, connection: ConnectionInfo) => Promise<T>,
  env: NodeJS.ProcessEnv = process.env,
): Promise<T> {
  using pool = new EndpointPool(endpointSettings(flags));
  const timeoutMs = parseRequestTimeoutMs(flags);
  const credentials = await loginOf(flags, env);
  await pool.connection();
  const transport = new EndpointTransport(pool);
  // Requests to a client address have no use for the cluster's name.
  await using client = new QuorateClient(
    { cluster: "endpoints", timeoutMs, credentials },
    { transport, changesSharedLeases: flags.changesSharedLeases === true },
  );
  return await action(client, { servers: [], isDevelopment: false, transport });
}

/**
 * Connects with the login that was discovered on this machine. If the broker rejects it, connects without a
 * login.
 */
export async function withDiscoveredLogin<T>(
  address: ClusterAddress,
  connect: (address: ClusterAddress) => Promise<T>,
): Promise<T> {
  try {
    return await connect(address);
  } catch (error) {
    if (!address.isLoginDiscovered || (error as { code?: unknown }).code !== "broker-refused") throw error;
    const { brokerCredentials: _refused, ...flags } = address.flags;
    return await connect({ ...address, flags, isLoginDiscovered: false });
  }
}

async function connect(
  address: ClusterAddress,
  { denied, credentials }: { readonly denied: DeniedRequest; readonly credentials: Credentials | undefined },
): Promise<QuorateClient> {
  try {
    return await withDiscoveredLogin(address, ({ servers, cluster, timeoutMs, flags }) => {
      const { brokerCredentials, brokerTrustedCaFile, brokerCertFile, brokerKeyFile } = flags;
      const tls = { trustedCaFile: brokerTrustedCaFile, certFile: brokerCertFile, keyFile: brokerKeyFile };
      return QuorateClient.connect(
        {
          servers: servers.split(","),
          cluster,
          checkCluster: false, // a command that gets no response looks for the reason itself
          name: "quorate-cli",
          timeoutMs,
          credentials,
          credentialsFile: brokerCredentials,
          ...(Object.values(tls).some((file) => file !== undefined) && { tls }),
          onDenied: (subject) => {
            const isOptional = flags.isOverviewOptional === true && subject.endsWith(".maintenance.overview");
            if (!isOptional) denied.reportDenied(subject);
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
