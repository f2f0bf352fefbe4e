import { pause } from "@quorate/base";
import type { Logger } from "@quorate/telemetry";
import type { DirectLinkProvider, Transport } from "@quorate/transport";
import type { BrokerDeniedError } from "@quorate/transport-nats";
import { Subjects, type NodeStatus } from "@quorate/wire";
import type { NodeOptions } from "../options";
import { connectToBroker, type BrokerConnectionOptions } from "./connect-to-broker";
import { lockMemberId } from "./member-id-lock";

/**
 * How long a graceful stop may wait for a new leader, in election timeouts. After that time Raft has aborted
 * the leadership transfer.
 */
const LEADERSHIP_TRANSFER_ELECTION_TIMEOUTS = 1;

export interface ConnectDependencies {
  readonly logger: Logger;
  /** Provides direct connections between processes, which carry some of the messages without the broker. */
  readonly directLink?: DirectLinkProvider | undefined;
  /**
   * Called when the broker denies a permission that the raft-node needs. The process must then exit. The
   * callback may be called repeatedly until the process has exited.
   */
  readonly denied: (error: BrokerDeniedError) => void;
  /** Returns the node's status, or `undefined` until the node runs. */
  readonly status: () => NodeStatus | undefined;
  /** Transfers the leadership, if this member has it. */
  readonly transferLeadership: () => Promise<void>;
}

export interface Connections {
  readonly transport: Transport;
  /** A second broker connection for bulk traffic: watch events, snapshots and large responses. */
  readonly feedTransport: Transport;
  readonly subjects: Subjects;
}

/** How long a transfer of the leadership may take, in milliseconds. */
export function leadershipTransferMs({ electionTimeoutMs }: NodeOptions): number {
  return LEADERSHIP_TRANSFER_ELECTION_TIMEOUTS * electionTimeoutMs;
}

/**
 * Connects to the broker, and locks the member id against other processes. The connections are closed when
 * `stack` is disposed of.
 *
 * @throws The errors of `connectToBroker` and `lockMemberId`.
 */
export async function connectAndLockId(
  options: NodeOptions,
  stack: AsyncDisposableStack,
  dependencies: ConnectDependencies,
): Promise<Connections> {
  const { status, transferLeadership } = dependencies;
  // Runs when the broker announces its shutdown (lame duck mode). A follower moves to another broker at once.
  // A leader first gives the followers time to reconnect, so that a new leader's messages can reach them.
  // Then it transfers the leadership.
  const prepareToLeaveBroker = async (): Promise<void> => {
    if (status()?.leader !== options.memberId) return;
    await pause(options.electionTimeoutMs / 2);
    await transferLeadership();
  };
  const transport = stack.use(await connect(options, dependencies, { beforeMove: prepareToLeaveBroker }));
  const feedTransport = stack.use(await connect(options, dependencies, { purpose: "feed" }));
  const subjects = new Subjects(options.cluster);
  const lock = await lockMemberId(options.memberId, { transport, subjects });
  stack.defer(() => lock.unsubscribe());
  return { transport, feedTransport, subjects };
}

function connect(
  options: NodeOptions,
  { logger, denied, directLink }: ConnectDependencies,
  connection: Pick<BrokerConnectionOptions, "purpose" | "beforeMove">,
): Promise<Transport> {
  const moveWithinMs = leadershipTransferMs(options) + options.electionTimeoutMs;
  const retryOptions = { waitMs: options.brokerWaitMs, logger, denied };
  const scope = { clusterIdentity: { clusterId: options.clusterId, mark: options.lineage?.mark } };
  return connectToBroker(options, { ...connection, ...retryOptions, moveWithinMs, directLink, scope });
}
