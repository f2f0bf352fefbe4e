import { bootstrapClusterId, initialMemberId, parseInitialCluster } from "./member-ids";

describe("the ids of initial members", () => {
  it("are the same as in etcd", () => {
    // The ids of an etcd that is started without flags.
    const id = initialMemberId(["http://localhost:2380"], "etcd-cluster");
    expect(id).toBe(0x8e9e05c52164694dn);
    expect(bootstrapClusterId([id])).toBe(0xcdf818194e3a8c32n);
  });

  it("don't depend on the order of members and URLs", () => {
    expect(initialMemberId(["http://b:1", "http://a:1"], "t")).toBe(
      initialMemberId(["http://a:1", "http://b:1"], "t"),
    );
    expect(bootstrapClusterId([2n ** 63n, 1n])).toBe(bootstrapClusterId([1n, 2n ** 63n]));
  });

  it("depend on the token", () => {
    expect(initialMemberId(["http://a:1"], "t")).not.toBe(initialMemberId(["http://a:1"], "u"));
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
