// A broker keeps routing requests to an unresponsive gateway until that gateway has missed its pings.
// Quorate's client library fails over by itself, but a plain NATS client can't. So
// docs/tasks/existing-nats.md advises frequent pings. This file checks the brokers' ping settings, as far as
// a client can see them.
import { maxOf } from "@quorate/base";
import type { GatewayFacts, Overview } from "@quorate/inspection";
import { ok, warning, type Finding } from "@quorate/options";
import type { PingInterval } from "@quorate/transport-nats";

export const PING_INTERVAL_MS_MAX = 5000;

const FINDING_SUBJECT = "broker pings";
const RECOMMENDED_SETTINGS = `ping_interval: "${PING_INTERVAL_MS_MAX / 1000}s" and ping_max: 2`;
const CONSEQUENCE_TEXT = "a silent gateway keeps getting requests of plain NATS clients";
/**
 * Matches nats-server versions before 2.10. Such a broker may count the requests that it sends to a gateway
 * as activity, and then never ping that gateway.
 */
const VERSIONS_THAT_SKIP_PINGS = /^2\.\d\./;

/**
 * Returns the findings about the brokers' ping intervals. The cluster overview includes the needed details
 * only for the root user.
 *
 * @param measurePingIntervals Measures the ping interval of each reachable broker. Measuring takes seconds,
 *   so it is done only if the result matters.
 */
export async function brokerPingFindings(
  { details, serviceCounts }: Overview,
  measurePingIntervals: () => Promise<readonly PingInterval[]>,
): Promise<Finding[]> {
  const gateways = details?.gateways ?? [];
  // With a single gateway, pings don't matter: the broker has no other gateway to route requests to.
  if (gateways.length < 2) return [];
  const outdatedBrokerFinding = oldBrokerFinding(gateways);
  if (outdatedBrokerFinding !== undefined) return [outdatedBrokerFinding];
  // A member configures the ping interval of its embedded broker itself, so there is nothing to check.
  if (gateways.some(({ ownBrokerUrls }) => ownBrokerUrls !== undefined)) return [];
  return [intervalFinding(await measurePingIntervals(), serviceCounts.brokers)];
}

function oldBrokerFinding(gateways: readonly GatewayFacts[]): Finding | undefined {
  const affectedGatewayNames = gateways.flatMap(({ name, security }) =>
    VERSIONS_THAT_SKIP_PINGS.test(security.brokerVersion ?? "") ? name : [],
  );
  if (affectedGatewayNames.length === 0) return undefined;
  return warning(FINDING_SUBJECT, {
    text: `the broker of ${affectedGatewayNames.join(", ")} is older than 2.10, so ${CONSEQUENCE_TEXT}, perhaps without end`,
    remedy: "Upgrade to nats-server 2.10 or newer.",
  });
}

function intervalFinding(pingIntervals: readonly PingInterval[], brokersInUse: number): Finding {
  // Several addresses may lead to one broker.
  const intervalSecondsByBroker = new Map(
    pingIntervals.map(({ broker, intervalMs }) => [broker, Math.round(intervalMs / 1000)]),
  );
  const slowBrokers = [...intervalSecondsByBroker].flatMap(([broker, intervalSeconds]) =>
    1000 * intervalSeconds > PING_INTERVAL_MS_MAX ? broker : [],
  );
  if (slowBrokers.length > 0)
    return warning(FINDING_SUBJECT, {
      text: `the ping interval of ${slowBrokers.join(", ")} is above ${PING_INTERVAL_MS_MAX / 1000} s, so ${CONSEQUENCE_TEXT}: for 6 to 8 minutes with NATS's default`,
      remedy: `Set ${RECOMMENDED_SETTINGS} on every broker.`,
    });
  if (intervalSecondsByBroker.size < Math.max(1, brokersInUse))
    return warning(FINDING_SUBJECT, {
      text: `not checked at ${intervalSecondsByBroker.size === 0 ? "any broker" : `${brokersInUse - intervalSecondsByBroker.size} of ${brokersInUse} brokers`}. Without frequent pings, ${CONSEQUENCE_TEXT}`,
      remedy: `Run this command with all brokers in --nats-url. Each broker needs ${RECOMMENDED_SETTINGS}.`,
    });
  const longestIntervalSeconds = Math.max(1, maxOf([...intervalSecondsByBroker.values()]));
  return ok(
    FINDING_SUBJECT,
    `${[...intervalSecondsByBroker.keys()].join(", ")}: at least every ${longestIntervalSeconds} s. ping_max can't be seen from here`,
  );
}
