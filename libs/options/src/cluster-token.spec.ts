import { parseClusterName } from "@quorate/protocol";
import { clusterNameFromToken } from "./cluster-token";

describe("clusterNameOf", () => {
  it("keeps a token that is a valid name", () => {
    for (const token of ["etcd-cluster", "A_1", "x".repeat(64)])
      expect(clusterNameFromToken(token)).toBe(token);
  });

  it("makes a different valid name of every other token", () => {
    const tokens = ["", " ", "a.b", "a b", "a/b", "a-b", "ä", "x".repeat(65), "x".repeat(66)];
    const names = tokens.map((token) => clusterNameFromToken(token));
    expect(new Set(names).size).toBe(tokens.length);
    for (const name of names) expect(parseClusterName(name)).toBe(name);
    expect(clusterNameFromToken("prod.eu-1")).toMatch(/^prod-eu-1-[0-9a-f]{16}$/);
  });
});
