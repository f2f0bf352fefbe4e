import type { Overview } from "@quorate/inspection";
import type { PingInterval } from "@quorate/transport-nats";
import { brokerPingFindings } from "./broker-pings";

function cluster(brokerVersions: readonly string[], ownBrokerUrls?: readonly string[]): Overview {
  const gateways = brokerVersions.map((brokerVersion, at) => ({
    name: `g${at + 1}`,
    security: { brokerVersion },
    ownBrokerUrls,
  }));
  return { serviceCounts: { brokers: 2 }, details: { gateways } } as unknown as Overview;
}

const NEW = ["2.15.1", "2.10.0"];
const unwanted = (): Promise<PingInterval[]> => Promise.reject(new Error("the measurement wasn't needed"));

describe("quorate doctor on the brokers' pings", () => {
  it.each<[string, Record<string, number>, string, string]>([
    [
      "accepts the advised interval",
      { b1: 5020, b2: 2000 },
      "ok",
      "b1, b2: at least every 5 s. ping_max can't be seen",
    ],
    [
      "warns of a longer interval",
      { b1: 5000, b2: Infinity },
      "warning",
      "the ping interval of b2 is above 5 s",
    ],
    ["warns of a broker that it hasn't measured", { b1: 5000 }, "warning", "not checked at 1 of 2 brokers"],
    ["warns if it reaches no broker", {}, "warning", "not checked at any broker"],
  ])("%s", async (_what, intervals, state, text) => {
    const measured = Object.entries(intervals).map(([broker, intervalMs]) => ({ broker, intervalMs }));
    expect(await brokerPingFindings(cluster(NEW), () => Promise.resolve(measured))).toMatchObject([
      { subject: "broker pings", state, text: expect.stringContaining(text) as string },
    ]);
  });

  it("warns of nats-server 2.9, also as the broker of a member", async () => {
    expect(await brokerPingFindings(cluster(["2.15.1", "2.9.10"], []), unwanted)).toMatchObject([
      { state: "warning", text: expect.stringContaining("the broker of g2 is older than 2.10") as string },
    ]);
  });

  it("measures nothing with a single gateway, or at the brokers of members", async () => {
    expect(await brokerPingFindings(cluster(["2.9.10"]), unwanted)).toEqual([]);
    expect(await brokerPingFindings(cluster(NEW, []), unwanted)).toEqual([]);
  });
});
