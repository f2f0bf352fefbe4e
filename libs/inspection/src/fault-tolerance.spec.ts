import { assessFaultTolerance } from "./fault-tolerance";
import type { MemberOverview, MemberState, Overview } from "./overview";
import { findProblems, summarizeHealth } from "./problems";
import type { ServiceCounts } from "./processes";

function cluster(voters: number, counts: Partial<ServiceCounts>): Overview {
  const state = { version: "1", lagEntries: 0, usedBytes: 0, quotaBytes: 0 } as MemberState;
  const members = Array.from({ length: voters }, (_, at): MemberOverview => ({
    id: `${at}`,
    name: `m${at}`,
    clientUrls: [],
    peerUrls: [],
    role: at === 0 ? "leader" : "follower",
    state,
  }));
  const serviceCounts = { gateways: voters, fanouts: voters, brokers: voters, ...counts };
  return { time: 0, cluster: "c", members, alarms: [], serviceCounts };
}

describe("the fault tolerance of a cluster", () => {
  it.each([
    [3, {}, 1, "the cluster survives 1 more failure. The limit is set by the voters"],
    [5, { gateways: 2 }, 1, "the cluster survives 1 more failure. The limit is set by the 2 gateways"],
    [
      5,
      { brokers: 3 },
      2,
      "the cluster survives 2 more failures. The limit is set by the voters and the 3 brokers",
    ],
    [
      5,
      { brokers: 2 },
      1,
      "the cluster survives 1 more failure. The limit is set by the 2 brokers. A broker that no service uses can't be seen",
    ],
    [1, {}, 0, "one more failure stops the cluster"],
  ])("with %i voters and %j is that of its weakest part", (voters, counts, failures, text) => {
    const overview = cluster(voters, counts);
    expect(assessFaultTolerance(overview)).toEqual({ failures, state: "ok", text });
    expect(findProblems(overview)).toEqual([]);
  });

  it.each([
    [{ gateways: 1 }, "only 1 gateway is known to run", "two gateways,"],
    [{ fanouts: 1 }, "only 1 fan-out is known to run", "two fan-outs,"],
    [
      { brokers: 1 },
      "only 1 broker is known to run. A broker that no service uses can't be seen",
      "--nats-url",
    ],
    [
      { gateways: 1, fanouts: 0 },
      "only 1 gateway and 0 fan-outs are known to run",
      "two gateways and two fan-outs",
    ],
  ])("is zero with %j, which is a warning", (counts, cause, remedy) => {
    const overview = cluster(3, counts);
    expect(summarizeHealth(overview)).toEqual({
      state: "warning",
      text: `3 of 3 voting members are up. One more failure may stop clients: ${cause}.`,
    });
    expect(findProblems(overview)).toMatchObject([
      { subject: "fault tolerance", state: "warning", remedy: expect.stringContaining(remedy) },
    ]);
  });

  it("is zero in a development cluster, without a warning", () => {
    const overview = cluster(3, { gateways: 1, brokers: 1, isDevelopment: true });
    expect(assessFaultTolerance(overview)).toMatchObject({ failures: 0, state: "ok" });
    expect(findProblems(overview)).toEqual([]);
  });
});
