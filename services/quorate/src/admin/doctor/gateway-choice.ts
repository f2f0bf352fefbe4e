import type { Overview } from "@quorate/inspection";
import { warning, type Finding } from "@quorate/options";

const FINDING_SUBJECT = "gateway failover";

/**
 * Returns a warning about applications that can't fail over from an unresponsive gateway by themselves. The
 * cluster overview includes the needed details only for the root user.
 */
export function gatewayChoiceFindings({ details }: Overview): Finding[] {
  // Skip the gateways of members with an embedded broker. A client of such a broker always uses that member's
  // gateway. When the client fails over to another broker, it changes the gateway too.
  const gateways = (details?.gateways ?? []).filter(({ ownBrokerUrls }) => ownBrokerUrls === undefined);
  if (gateways.length < 2) return [];
  const applicationsWithoutFailover = [
    ...new Set(gateways.flatMap(({ queueGroupClients }) => queueGroupClients)),
  ].sort();
  if (applicationsWithoutFailover.length === 0) return [];
  return [
    warning(FINDING_SUBJECT, {
      text: `these applications can't choose a gateway, so some of their calls time out while one hangs: ${applicationsWithoutFailover.join(", ")}`,
      remedy:
        "Let their NATS user or account publish to quorate.CLUSTER.inbox.*.*.s.*, as quorate broker-config does.",
    }),
  ];
}
