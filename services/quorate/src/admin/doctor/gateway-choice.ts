import type { Overview } from "@quorate/inspection";
import { warning, type Finding } from "@quorate/options";

const SUBJECT = "gateway failover";

/**
 * Returns a warning about applications that can't fail over from an unresponsive gateway by themselves. Only
 * the overview that root gets has the details for it.
 */
export function gatewayChoiceFindings({ details }: Overview): Finding[] {
  // The clients of a member's own broker use that member's gateway, and fail over from both together.
  const gateways = (details?.gateways ?? []).filter(({ ownBrokerUrls }) => ownBrokerUrls === undefined);
  if (gateways.length < 2) return [];
  const clients = [...new Set(gateways.flatMap(({ queueGroupClients }) => queueGroupClients))].sort();
  if (clients.length === 0) return [];
  return [
    warning(SUBJECT, {
      text: `these applications can't choose a gateway, so some of their calls time out while one hangs: ${clients.join(", ")}`,
      remedy:
        "Let their NATS user or account publish to quorate.CLUSTER.inbox.*.*.s.*, as quorate broker-config does.",
    }),
  ];
}
