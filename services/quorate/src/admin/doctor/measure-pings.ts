import { systemClock } from "@quorate/base";
import { brokerAccess, measurePingInterval, type PingInterval } from "@quorate/transport-nats";
import type { ConnectionFlags } from "../../connection/cluster-address";
import { resolveClusterAddress } from "../../connection/cluster-resolver";
import { withDiscoveredLogin } from "../../connection/connection";
import { PING_INTERVAL_MS_MAX } from "./broker-pings";

/**
 * Measures the ping interval at each broker that the flags name. A broker that can't be measured is left out.
 */
export async function measurePings(connectionFlags: ConnectionFlags): Promise<PingInterval[]> {
  const address = await resolveClusterAddress(connectionFlags);
  const measureAtBroker = (server: string): Promise<PingInterval | undefined> =>
    withDiscoveredLogin(address, ({ flags }) => {
      const { login: _, ...access } = brokerAccess({ ...flags, natsUrl: [server] });
      return measurePingInterval({ ...access, name: "quorate-cli" }, PING_INTERVAL_MS_MAX, systemClock);
    }).catch(() => undefined);
  const pingIntervals = await Promise.all(address.servers.split(",").map(measureAtBroker));
  return pingIntervals.filter((interval) => interval !== undefined);
}
