import { QuorateClient, type Member } from "@quorate/client";
import { fetchBrokerInfo } from "@quorate/transport-nats";
import type { CheckPlan } from "./check-plan";
import { RESPONSE_TIMEOUT_MS } from "./finding";

/**
 * Returns the members of the process's cluster; an empty list if the cluster doesn't run or doesn't answer.
 */
export async function runningMembers({ cluster }: Pick<CheckPlan, "cluster">): Promise<readonly Member[]> {
  const responses = await Promise.allSettled(
    cluster.natsUrl.map((url) => fetchBrokerInfo(url, RESPONSE_TIMEOUT_MS)),
  );
  const servers = cluster.natsUrl.filter((_, index) => responses[index]!.status === "fulfilled");
  if (servers.length === 0) return [];
  try {
    await using client = await QuorateClient.connect({
      servers,
      cluster: cluster.name,
      name: "quorate check",
      timeoutMs: RESPONSE_TIMEOUT_MS,
    });
    return await client.members();
  } catch {
    return [];
  }
}
