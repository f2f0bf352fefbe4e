import { systemClock } from "@quorate/base";
import { processMemory, fragmentedRequestLimit } from "@quorate/memory";
import { parseClusterName } from "@quorate/protocol";
import type { Logger } from "@quorate/telemetry";
import type { DirectLinkProvider, Transport } from "@quorate/transport";
import {
  brokerAccess,
  BrokerPings,
  connectWithRetry,
  type BrokerDeniedError,
  type BrokerSettings,
  type RetryingTransportOptions,
} from "@quorate/transport-nats";
import { brokerUserOptions, SERVICE_INBOX_TAG, type BrokerRole } from "@quorate/wire";
import { withinCluster, type ClusterScope } from "./one-cluster/cluster-link";

/** The options of a service that say how it reaches its brokers; see `SERVICE_OPTIONS`. */
export interface ServiceBrokerOptions extends BrokerSettings {
  /** Name of the process. */
  readonly name: string;
  readonly cluster: string;
  /** Longest wait for a broker, in milliseconds; 0: one attempt. */
  readonly brokerWaitMs: number;
  /**
   * True if this service is part of a member that runs its own broker. The service then uses only that
   * broker, because the other members' brokers don't know the service's login key.
   */
  readonly hasOwnBroker?: boolean;
}

export interface ServiceConnectionOptions extends Pick<
  RetryingTransportOptions,
  "reconnectWaitMs" | "beforeMove" | "moveWithinMs" | "endsDeniedRequests"
> {
  /** The service's name in the broker's monitoring, such as `kv-gateway`. */
  readonly service: string;
  /** Decides which subjects the service may use. */
  readonly role: BrokerRole;
  /** Member id in hex, for the role `node`. */
  readonly member?: string | undefined;
  /** Distinguishes the connections of one process in the broker's monitoring. */
  readonly purpose?: string | undefined;
  /**
   * Restricts the connection to the messages of one cluster. By default, the connection carries the messages
   * of all clusters that share the cluster name.
   */
  readonly scope?: ClusterScope | undefined;
}

export interface ServiceConnectionDependencies {
  readonly logger: Pick<Logger, "warn">;
  /**
   * Called when the broker denies a subject that the service needs. The callback must exit the process, and
   * may be called again before the process has exited.
   */
  readonly failed?: ((error: BrokerDeniedError) => void) | undefined;
  /** The direct links, which carry some messages without the broker. */
  readonly directLink?: DirectLinkProvider | undefined;
}

/**
 * The liveness pings for the broker that this process runs itself. All connections of the process to that
 * broker share these pings.
 */
export const OWN_BROKER_PINGS = new BrokerPings({}, systemClock);

/**
 * Connects a service to one of its brokers.
 *
 * @throws {BrokerAccessError} The credentials can't be used.
 * @throws {BrokerUnreachableError} No broker answered within `brokerWaitMs`.
 * @throws {BrokerRefusedError} A broker refused the connection.
 * @throws {BrokerDeniedError} A broker denies something that the service needs.
 */
export async function connectService(
  options: ServiceBrokerOptions,
  { service, role, member, purpose, scope, ...connection }: ServiceConnectionOptions,
  { logger, failed, directLink }: ServiceConnectionDependencies,
): Promise<Transport> {
  const { login, ...accessOptions } = brokerAccess(options);
  const user = { roles: [role], user: login, ...(member !== undefined && { member }) };
  const name = ["quorate", service, options.name, purpose].filter((part) => part !== undefined).join(" ");
  // Only connections that receive applications' requests need a memory limit. A raft-node's connections and
  // auxiliary connections (those with a `purpose`) don't receive such requests.
  const memory = role === "node" || purpose !== undefined ? undefined : processMemory();
  return connectWithRetry(
    {
      ...accessOptions,
      ...brokerUserOptions(parseClusterName(options.cluster), user),
      inboxTag: SERVICE_INBOX_TAG,
      onlyGivenServers: options.hasOwnBroker ?? false,
      requestMemoryBudget: memory && fragmentedRequestLimit(memory.incomplete, memory),
      ...connection,
      name,
    },
    { waitMs: options.brokerWaitMs, logger, ...(failed && { denied: failed }) },
    {
      clock: systemClock,
      directLink: scope ? withinCluster(scope, role === "node", directLink) : directLink,
      pings: options.hasOwnBroker === true ? OWN_BROKER_PINGS : undefined,
    },
  );
}
