import { hexId } from "@quorate/base";
import { connectService, type ServiceConnection } from "@quorate/service";
import type { ShortWay, Transport } from "@quorate/transport";
import type { ConnectRetryOptions } from "@quorate/transport-nats";
import type { NodeOptions } from "../options";

export interface BrokerConnectionOptions
  extends ConnectRetryOptions, Pick<ServiceConnection, "purpose" | "beforeMove" | "moveWithinMs"> {
  /** Carries some of the messages without the broker. */
  readonly shortWay?: ShortWay | undefined;
}

/** Connects as this member. @throws As {@link connectService} does. */
export function connectToBroker(
  options: NodeOptions,
  { waitMs, logger, denied, shortWay, ...connection }: BrokerConnectionOptions,
): Promise<Transport> {
  return connectService(
    { ...options, brokerWaitMs: waitMs },
    { service: "raft-node", role: "node", member: hexId(options.memberId), ...connection },
    { logger, failed: denied, shortWay },
  );
}
