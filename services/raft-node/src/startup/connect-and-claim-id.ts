import { pause } from "@quorate/base";
import type { Logger } from "@quorate/telemetry";
import type { ShortWay, Transport } from "@quorate/transport";
import type { BrokerDeniedError } from "@quorate/transport-nats";
import { Subjects, type NodeStatus } from "@quorate/wire";
import type { NodeOptions } from "../options";
import { connectToBroker, type BrokerConnectionOptions } from "./connect-to-broker";
import { claimMember } from "./member-claim";

/** How long an orderly stop may wait for a new leader, in election timeouts. By then Raft has given the transfer up. */
const HAND_OVER_TIMEOUTS = 1;

export interface ConnectDependencies {
  readonly logger: Logger;
  /** Carries some of the messages without the broker. */
  readonly shortWay?: ShortWay | undefined;
  /** The broker forbids something that the node needs: the process must end. May be called again before the end. */
  readonly denied: (error: BrokerDeniedError) => void;
  /** `undefined` until the node runs. */
  readonly status: () => NodeStatus | undefined;
  /** Transfers the leadership, if this member has it. */
  readonly handOver: () => Promise<void>;
}

export interface Connections {
  readonly transport: Transport;
  /** For fan-outs, snapshots and large responses. */
  readonly feedTransport: Transport;
  readonly subjects: Subjects;
}

/** How long a transfer of the leadership may take, in milliseconds. */
export function handOverMs({ electionTimeoutMs }: NodeOptions): number {
  return HAND_OVER_TIMEOUTS * electionTimeoutMs;
}

/**
 * Connects to the broker, and claims the member id. `stack` owns the connections.
 *
 * @throws As `connectToBroker` and `claimMember` do.
 */
export async function connectAndClaimId(
  options: NodeOptions,
  stack: AsyncDisposableStack,
  dependencies: ConnectDependencies,
): Promise<Connections> {
  const { status, handOver } = dependencies;
  // A follower leaves a broker in lame duck mode at once. A leader waits until the followers have settled, and then transfers the
  // leadership, so that the new leader can be heard.
  const leaveInOrder = async (): Promise<void> => {
    if (status()?.leader !== options.memberId) return;
    await pause(options.electionTimeoutMs / 2);
    await handOver();
  };
  const transport = stack.use(await connect(options, dependencies, { beforeMove: leaveInOrder }));
  const feedTransport = stack.use(await connect(options, dependencies, { purpose: "feed" }));
  const subjects = new Subjects(options.cluster);
  const claim = await claimMember(options.memberId, { transport, subjects });
  stack.defer(() => claim.unsubscribe());
  return { transport, feedTransport, subjects };
}

function connect(
  options: NodeOptions,
  { logger, denied, shortWay }: ConnectDependencies,
  connection: Pick<BrokerConnectionOptions, "purpose" | "beforeMove">,
): Promise<Transport> {
  const moveWithinMs = handOverMs(options) + options.electionTimeoutMs;
  const waiting = { waitMs: options.brokerWaitMs, logger, denied };
  const scope = { clusterIdentity: { clusterId: options.clusterId, mark: options.lineage?.mark } };
  return connectToBroker(options, { ...connection, ...waiting, moveWithinMs, shortWay, scope });
}
