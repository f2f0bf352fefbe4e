import { systemClock } from "@quorate/base";
import { discoverClusterNames as listenForClusters } from "@quorate/client/internal";
import { parseClusterName, SERVICE_NAME } from "@quorate/protocol";
import { brokerAccess, NatsTransport } from "@quorate/transport-nats";
import { brokerUserOptions } from "@quorate/wire";
import type { ClusterAddress } from "./cluster-address";

const RESPONSE_WAIT_MS = 500;

/**
 * Connects to the broker, and returns the sorted names of the clusters whose gateways respond through that
 * broker.
 *
 * @param expectedCluster The name of a cluster. The function returns as soon as this cluster has responded.
 */
export async function findRespondingClusters(
  { servers, cluster, flags }: Pick<ClusterAddress, "servers" | "cluster" | "flags">,
  expectedCluster?: string,
): Promise<string[]> {
  const { login, ...brokerAccessOptions } = brokerAccess({ ...flags, natsUrl: servers.split(",") });
  const { inboxPrefix } = brokerUserOptions(parseClusterName(cluster), { roles: ["client"], user: login });
  await using transport = await NatsTransport.connect(
    { ...brokerAccessOptions, inboxPrefix, name: "quorate-cli" },
    { clock: systemClock },
  );
  const options = {
    inboxPrefix,
    services: [SERVICE_NAME.gateway],
    listenMs: RESPONSE_WAIT_MS,
    expected: expectedCluster,
  };
  return await listenForClusters(options, { transport, clock: systemClock });
}
