import { hostname } from "node:os";
import { pause, systemClock } from "@quorate/base";
import type { Logger } from "@quorate/service";
import type { ShortWay, Transport } from "@quorate/transport";
import type { BrokerDeniedError } from "@quorate/transport-nats";
import { Subjects, type NodeStatus } from "@quorate/wire";
import type { NodeOptions } from "../options";
import { connectToBroker, type BrokerConnectionOptions } from "./connect-to-broker";
import { OtherFounders, type FoundData } from "./founding/other-founders";
import { claimMember } from "./member-claim";

const CLAIM_ANSWER_MS = 1000;
/** How long an orderly stop may wait for a new leader, in election timeouts. By then Raft has given the transfer up. */
const HAND_OVER_TIMEOUTS = 1;

export interface JoinClusterDependencies {
  readonly logger: Logger;
  /** Carries some of the messages without the broker. */
  readonly shortWay?: ShortWay | undefined;
  /** The broker forbids something that the node needs: the process must end. May be called again before the end. */
  readonly denied: (error: BrokerDeniedError) => void;
  /** The other founders have begun another cluster without this member's data: the process must end. */
  readonly superseded: (why: string) => void;
  /** `undefined` until the node runs. */
  readonly status: () => NodeStatus | undefined;
  /** Transfers the leadership, if this member has it. */
  readonly handOver: () => Promise<void>;
}

export interface Connections {
  readonly transport: Transport;
  /** For fan-outs, snapshots and large answers. */
  readonly feedTransport: Transport;
  readonly subjects: Subjects;
}

/** How long a transfer of the leadership may take, in milliseconds. */
export function handOverMs({ electionTimeoutMs }: NodeOptions): number {
  return HAND_OVER_TIMEOUTS * electionTimeoutMs;
}

/**
 * Connects to the broker, claims the member id, and waits until this member may vote. `stack` owns the connections.
 *
 * @throws As `connectToBroker`, `claimMember` and `OtherFounders.admit` do.
 */
export async function joinCluster(
  options: NodeOptions,
  found: FoundData,
  stack: AsyncDisposableStack,
  dependencies: JoinClusterDependencies,
): Promise<Connections> {
  const { logger, status, superseded, handOver } = dependencies;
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
  const holder = `process ${process.pid} on ${hostname()}`;
  const claim = await claimMember(
    { memberId: options.memberId, answerWithinMs: CLAIM_ANSWER_MS, holder },
    { transport, subjects },
  );
  stack.defer(() => claim.unsubscribe());
  const founders = new OtherFounders(options, found, {
    transport,
    subjects,
    clock: systemClock,
    logger,
    status,
    superseded,
  });
  await stack.use(founders).admit();
  return { transport, feedTransport, subjects };
}

function connect(
  options: NodeOptions,
  { logger, denied, shortWay }: JoinClusterDependencies,
  connection: Pick<BrokerConnectionOptions, "purpose" | "beforeMove">,
): Promise<Transport> {
  const moveWithinMs = handOverMs(options) + options.electionTimeoutMs;
  const waiting = { waitMs: options.brokerWaitMs, logger, denied };
  return connectToBroker(options, { ...connection, ...waiting, moveWithinMs, shortWay });
}
