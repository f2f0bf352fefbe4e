import { systemClock } from "@quorate/base";
import { processMemory, requestRoom } from "@quorate/memory";
import { parseClusterName } from "@quorate/protocol";
import type { Logger } from "@quorate/telemetry";
import type { ShortWay, Transport } from "@quorate/transport";
import {
  brokerAccess,
  BrokerPings,
  connectWithRetry,
  type BrokerDeniedError,
  type BrokerSettings,
  type PatientOptions,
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
  /** The broker belongs to the service's member. The other members' brokers don't know its key. */
  readonly hasOwnBroker?: boolean;
}

export interface ServiceConnection extends Pick<
  PatientOptions,
  "reconnectWaitMs" | "beforeMove" | "moveWithinMs" | "endsDeniedRequests"
> {
  /** Name in the broker's monitoring: `kv-gateway`. */
  readonly service: string;
  /** Decides which subjects the service may use. */
  readonly role: BrokerRole;
  /** Member id in hex, for the role `node`. */
  readonly member?: string | undefined;
  /** Distinguishes the connections of one process in the broker's monitoring. */
  readonly purpose?: string | undefined;
  /** The connection carries no messages of another cluster. Default: it carries those of all. */
  readonly scope?: ClusterScope | undefined;
}

export interface ServiceConnectionDependencies {
  readonly logger: Pick<Logger, "warn">;
  /** The broker denies something that the service needs, so the process must end. May be called again until it has. */
  readonly failed?: ((error: BrokerDeniedError) => void) | undefined;
  /** Carries some of the messages without the broker. */
  readonly shortWay?: ShortWay | undefined;
}

/** For all connections of this process to the broker that it runs itself. */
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
  { service, role, member, purpose, scope, ...connection }: ServiceConnection,
  { logger, failed, shortWay }: ServiceConnectionDependencies,
): Promise<Transport> {
  const { login, ...access } = brokerAccess(options);
  const user = { roles: [role], user: login, ...(member !== undefined && { member }) };
  const name = ["quorate", service, options.name, purpose].filter((part) => part !== undefined).join(" ");
  // Applications reach neither a raft-node nor a connection with a purpose of its own.
  const memory = role === "node" || purpose !== undefined ? undefined : processMemory();
  return connectWithRetry(
    {
      ...access,
      ...brokerUserOptions(parseClusterName(options.cluster), user),
      inboxTag: SERVICE_INBOX_TAG,
      onlyGivenServers: options.hasOwnBroker ?? false,
      requestRoom: memory && requestRoom(memory.incomplete, memory),
      ...connection,
      name,
    },
    { waitMs: options.brokerWaitMs, logger, ...(failed && { denied: failed }) },
    {
      clock: systemClock,
      shortWay: scope ? withinCluster(scope, role === "node", shortWay) : shortWay,
      pings: options.hasOwnBroker === true ? OWN_BROKER_PINGS : undefined,
    },
  );
}
