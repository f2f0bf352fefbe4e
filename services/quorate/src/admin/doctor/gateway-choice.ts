import type { Overview } from "@quorate/inspection";
import { warning, type Finding } from "@quorate/options";

const FINDING_SUBJECT = "gateway failover";

/**
 * Returns a warning about applications that can't fail over from an unresponsive gateway by themselves. The
 * cluster overview includes the needed details only for the root user.
 */
export function gatewayChoiceFindings({ details }: Overview): Finding[] {
  // Skip members with an embedded broker. Clients of such a broker always use that member's gateway, and
  // leave both when they fail over to another broker.
  const gateways = (details?.gateways ?? []).filter(({ ownBrokerUrls }) => ownBrokerUrls === undefined);
  if (gateways.length < 2) return [];
  const clients = [...new Set(gateways.flatMap(({ queueGroupClients }) => queueGroupClients))].sort();
  if (clients.length === 0) return [];
  return [
    warning(FINDING_SUBJECT, {
      text: `these applications can't choose a gateway, so some of their calls time out while one hangs: ${clients.join(", ")}`,
      remedy:
        "Let their NATS user or account publish to quorate.CLUSTER.inbox.*.*.s.*, as quorate broker-config does.",
    }),
  ];
}
