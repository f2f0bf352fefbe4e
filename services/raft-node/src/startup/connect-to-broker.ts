import { hexId } from "@quorate/base";
import { membersOf } from "@quorate/quorum";
import { connectService, type ServiceConnectionOptions } from "@quorate/service";
import type { Logger } from "@quorate/telemetry";
import type { DirectLinkProvider, Transport } from "@quorate/transport";
import type { ConnectRetryOptions } from "@quorate/transport-nats";
import type { LogStart } from "@quorate/storage";
import { encodePeerEnvelope, Subjects } from "@quorate/wire";
import type { ParsedNodeOptions, NodeOptions } from "../options";

export interface BrokerConnectionOptions
  extends
    ConnectRetryOptions,
    Pick<ServiceConnectionOptions, "purpose" | "beforeMove" | "moveWithinMs" | "scope"> {
  /** Provides direct connections between processes, which carry some of the messages without the broker. */
  readonly directLink?: DirectLinkProvider | undefined;
}

/**
 * Connects to the broker as this member, or without a member id while it has none.
 *
 * @throws As {@link connectService} does.
 */
export function connectToBroker(
  { memberId, ...options }: ParsedNodeOptions & { readonly memberId: bigint | undefined },
  { waitMs, logger, denied, directLink, ...connection }: BrokerConnectionOptions,
): Promise<Transport> {
  return connectService(
    { ...options, brokerWaitMs: waitMs },
    {
      service: "raft-node",
      role: "node",
      member: memberId === undefined ? undefined : hexId(memberId),
      ...connection,
    },
    { logger, failed: denied, directLink },
  );
}

/**
 * Notifies the other members of the corruption that kept this member from starting, so that the leader raises
 * the alarm. Errors are only logged, because this process must exit even without a broker.
 */
export async function announceCorruption(
  options: NodeOptions,
  logStart: LogStart,
  why: string,
  dependencies: { readonly logger: Logger; readonly bootNonce: number },
): Promise<void> {
  const { logger, bootNonce } = dependencies;
  const { incarnation, configuration, identity } = logStart;
  const { clusterId, memberId } = identity;
  try {
    await using transport = await connectToBroker(options, { purpose: "damage", waitMs: 0, logger });
    const subjects = new Subjects(options.cluster);
    const integrity = { senderCorrupt: { incarnation, why } };
    for (const to of membersOf(configuration)) {
      if (to === memberId) continue;
      const envelope = {
        clusterId,
        from: memberId,
        to,
        incarnation,
        bootNonce,
        messages: [],
        integrity,
      };
      transport.publish(subjects.raft(memberId, to), encodePeerEnvelope(envelope));
    }
    await transport.flush();
  } catch (error) {
    logger.warn("the other members could not be told of the corruption", { error });
  }
}
