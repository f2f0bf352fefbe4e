import { parseClusterName } from "@quorate/protocol";
import { foundedClusterId, founderId, parseInitialCluster, clusterNameOf } from "./member-ids";

describe("the ids of founders", () => {
  it("are the same as in etcd", () => {
    // The ids of an etcd that is started without flags.
    const id = founderId(["http://localhost:2380"], "etcd-cluster");
    expect(id).toBe(0x8e9e05c52164694dn);
    expect(foundedClusterId([id])).toBe(0xcdf818194e3a8c32n);
  });

  it("don't depend on the order of members and URLs", () => {
    expect(founderId(["http://b:1", "http://a:1"], "t")).toBe(founderId(["http://a:1", "http://b:1"], "t"));
    expect(foundedClusterId([2n ** 63n, 1n])).toBe(foundedClusterId([1n, 2n ** 63n]));
  });

  it("depend on the token", () => {
    expect(founderId(["http://a:1"], "t")).not.toBe(founderId(["http://a:1"], "u"));
  });
});

describe("parseInitialCluster", () => {
  it("collects the URLs of each name", () => {
    expect(parseInitialCluster("b=http://b:2,a=http://a:1, b=http://b:1")).toEqual([
      { name: "b", peerUrls: ["http://b:1", "http://b:2"] },
      { name: "a", peerUrls: ["http://a:1"] },
    ]);
  });
});

describe("clusterNameOf", () => {
  it("keeps a token that is a valid name", () => {
    for (const token of ["etcd-cluster", "A_1", "x".repeat(64)]) expect(clusterNameOf(token)).toBe(token);
  });

  it("makes a different valid name of every other token", () => {
    const tokens = ["", " ", "a.b", "a b", "a/b", "a-b", "ä", "x".repeat(65), "x".repeat(66)];
    const names = tokens.map((token) => clusterNameOf(token));
    expect(new Set(names).size).toBe(tokens.length);
    for (const name of names) expect(parseClusterName(name)).toBe(name);
    expect(clusterNameOf("prod.eu-1")).toMatch(/^prod-eu-1-[0-9a-f]{16}$/);
  });
});
