// A broker keeps routing requests to an unresponsive gateway until that gateway has missed its pings. The
// client library fails over by itself, but a plain NATS client can't. This file checks, as far as a client
// can see, that the brokers follow the advice in docs/tasks/existing-nats.md.
import { maxOf } from "@quorate/base";
import type { GatewayFacts, Overview } from "@quorate/inspection";
import { ok, warning, type Finding } from "@quorate/options";
import type { PingInterval } from "@quorate/transport-nats";

export const PING_INTERVAL_MS_MAX = 5000;

const SUBJECT = "broker pings";
const RECOMMENDED_SETTINGS = `ping_interval: "${PING_INTERVAL_MS_MAX / 1000}s" and ping_max: 2`;
const CONSEQUENCE = "a silent gateway keeps getting requests of plain NATS clients";
/**
 * Matches nats-server versions before 2.10. They may count the requests that they send to a gateway as
 * activity, and then never ping it.
 */
const VERSIONS_THAT_SKIP_PINGS = /^2\.\d\./;

/**
 * Returns the findings about the brokers' ping intervals. Only the overview that root gets has the details
 * for them.
 *
 * @param measure Measures the brokers that this command reaches. It takes seconds, so it is called only if
 *   the result matters.
 */
export async function brokerPingFindings(
  { details, serviceCounts }: Overview,
  measure: () => Promise<readonly PingInterval[]>,
): Promise<Finding[]> {
  const gateways = details?.gateways ?? [];
  // With a single gateway, the broker has no other one to choose.
  if (gateways.length < 2) return [];
  const old = oldBrokerFinding(gateways);
  if (old !== undefined) return [old];
  // A member configures its own broker.
  if (gateways.some(({ ownBrokerUrls }) => ownBrokerUrls !== undefined)) return [];
  return [intervalFinding(await measure(), serviceCounts.brokers)];
}

function oldBrokerFinding(gateways: readonly GatewayFacts[]): Finding | undefined {
  const names = gateways.flatMap(({ name, security }) =>
    VERSIONS_THAT_SKIP_PINGS.test(security.brokerVersion ?? "") ? name : [],
  );
  if (names.length === 0) return undefined;
  return warning(SUBJECT, {
    text: `the broker of ${names.join(", ")} is older than 2.10, so ${CONSEQUENCE}, perhaps without end`,
    remedy: "Upgrade to nats-server 2.10 or newer.",
  });
}

function intervalFinding(measured: readonly PingInterval[], brokersInUse: number): Finding {
  // Several addresses may lead to one broker.
  const seconds = new Map(measured.map(({ broker, intervalMs }) => [broker, Math.round(intervalMs / 1000)]));
  const slow = [...seconds].flatMap(([broker, interval]) =>
    1000 * interval > PING_INTERVAL_MS_MAX ? broker : [],
  );
  if (slow.length > 0)
    return warning(SUBJECT, {
      text: `the ping interval of ${slow.join(", ")} is above ${PING_INTERVAL_MS_MAX / 1000} s, so ${CONSEQUENCE}: for 6 to 8 minutes with NATS's default`,
      remedy: `Set ${RECOMMENDED_SETTINGS} on every broker.`,
    });
  if (seconds.size < Math.max(1, brokersInUse))
    return warning(SUBJECT, {
      text: `not checked at ${seconds.size === 0 ? "any broker" : `${brokersInUse - seconds.size} of ${brokersInUse} brokers`}. Without frequent pings, ${CONSEQUENCE}`,
      remedy: `Run this command with all brokers in --nats-url. Each broker needs ${RECOMMENDED_SETTINGS}.`,
    });
  const longest = Math.max(1, maxOf([...seconds.values()]));
  return ok(
    SUBJECT,
    `${[...seconds.keys()].join(", ")}: at least every ${longest} s. ping_max can't be seen from here`,
  );
}
