import { VirtualTime } from "@quorate/base";
import { randomClusterId } from "@quorate/member-directory";
import { brokerClusterOf, parseBrokerName, formatServerName, parseServerName } from "./broker-names";
import { OtherClusterNameError, ClusterNameNegotiation } from "./cluster-name-negotiation";

/** Returns the name to which a member of the etcd cluster 7 goes over: at once, and after three seconds. */
async function namesOf(own: string, peer: string, { clusterId = 7n, gaveUpPreferredName = false } = {}) {
  const clock = new VirtualTime();
  const serverInfo = Promise.resolve({
    cluster: peer,
    id: "broker",
    server: formatServerName({ member: "m2", ancestors: [], etcdClusterId: clusterId }),
  });
  using name = new ClusterNameNegotiation(
    { cluster: own, clusterId: 7n, peerUrls: ["http://m2:2380"], gaveUpPreferredName },
    { serverInfos: { read: () => serverInfo }, clock },
  );
  await serverInfo;
  return [0, 3000].map((ms) => {
    clock.advance(ms);
    try {
      return (name.check(), own);
    } catch (error) {
      return (error as OtherClusterNameError).cluster;
    }
  });
}

describe("a member that takes over beside one with another token", () => {
  it.each([
    ["goes over to an earlier name at once", ["b", "a"], {}, ["a", "a"]],
    ["leaves the default at once", ["etcd-cluster", "prod"], {}, ["prod", "prod"]],
    ["yields to a later name that lasts", ["a", "b"], {}, ["a", "b"]],
    ["does not go back at once after that", ["b", "a"], { gaveUpPreferredName: true }, ["b", "a"]],
    ["never takes the name of another cluster", ["b", "a"], { clusterId: 8n }, ["b", "b"]],
  ] as const)("%s", async (_what, [own, peer], options, names) => {
    expect(await namesOf(own, peer, options)).toEqual(names);
  });
});

describe("the name by which brokers know each other", () => {
  it("has the cluster's id only after --force-new-cluster with the same token", () => {
    const forced = randomClusterId(true);
    expect(brokerClusterOf("prod", forced)).toBe(`prod~${forced.toString(16)}`);
    expect(parseBrokerName(brokerClusterOf("prod", forced))?.cluster).toBe("prod");
    expect(brokerClusterOf("prod", 0x1933b2ecef7efad7n)).toBe("prod");
  });

  it("is recognized in the data of every later build", () => {
    expect(brokerClusterOf("b", 0x7c460e5580372483n)).toBe("b~7c460e5580372483");
  });

  it("is refused if it would change subjects or the broker's configuration", () => {
    expect(["", "a.>", 'a"\n', "a~x"].map(parseBrokerName)).toEqual(Array(4).fill(undefined));
  });
});

describe("the name of a recovered member's broker", () => {
  const ancestors = [
    { clusterId: 0xa1n, mark: 7, fork: { term: 2, index: 9, revision: 4 }, replacedAt: 5000 },
    { clusterId: 0xb2n, replacedAt: 6000 },
  ];

  it("carries the ancestors, with their ids first", () => {
    const name = formatServerName({ member: "m1", ancestors, etcdClusterId: 1n });
    expect(parseServerName(`${name}-private`)).toEqual({ member: "m1", ancestors, etcdClusterId: 1n });
    expect(name).toContain(".after-a1_b2.");
  });

  it.each(
    [{ ancestors: [] }, { ancestors }, { ancestors: [], etcdClusterId: 1n }].map((title) =>
      formatServerName({ member: "", ...title }),
    ),
  )("begins with the member's name, before %p", (tag) => {
    expect(parseServerName(`${encodeURIComponent(`ü.etcd-0.svc${tag}`)}-private`).member).toBe(
      "ü.etcd-0.svc",
    );
  });

  it("is understood without the details of the ancestors", () => {
    expect(parseServerName("m1.after-a1.-private").ancestors).toEqual([{ clusterId: 0xa1n }]);
    expect(parseServerName("m1").ancestors).toEqual([]);
  });
});
