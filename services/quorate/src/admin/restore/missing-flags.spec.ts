import { completeRestoreFlags, withFormerMembers } from "./missing-flags";

describe("missing flags of restore", () => {
  it.each([
    [{ layout: "member" }, "Say where the backups are: --from DIRECTORY"],
    [
      { layout: "member", initialCluster: "a=http://a:2380,b=http://b:2380" },
      "also needs --from, --name, --initial-cluster-token.",
    ],
    [
      { layout: "raft-node", from: "/backups" },
      "also needs --data-dir, --name, --cluster, --initial-cluster.",
    ],
  ])("are named all at once: %j", (given, expected) => {
    expect(() => completeRestoreFlags(given)).toThrow(expected);
  });

  it("are derived where that is possible", () => {
    const from = "/backups";
    expect(completeRestoreFlags({ from, layout: "member", name: "m1" })).toMatchObject({
      dataDir: "m1.quorate",
    });
    expect(completeRestoreFlags({ from, layout: "dev" })).toMatchObject({ dataDir: ".quorate/dev" });
    expect(completeRestoreFlags({ from, layout: "dev", dataDir: "/data" })).toMatchObject({
      dataDir: "/data",
    });
  });

  it("are taken from the former members with --same-members", () => {
    const flags = completeRestoreFlags({ from: "/backups", layout: "member", sameMembers: true });
    expect(withFormerMembers(flags, "a=http://a:2380")).toMatchObject({
      name: "a",
      initialCluster: "a=http://a:2380",
    });
    const three = "a=http://a:2380,b=http://b:2380,b=http://b:2381,c=http://c:2380";
    expect(() => withFormerMembers(flags, three)).toThrow("were a, b, c. Say with --name which one this is.");
    expect(() => withFormerMembers({ ...flags, name: "d" }, three)).toThrow("were a, b, c.");
    expect(() => withFormerMembers({ ...flags, name: "b" }, three)).toThrow("--initial-cluster-token NAME");
    expect(withFormerMembers({ ...flags, name: "b", initialClusterToken: "t" }, three).initialCluster).toBe(
      three,
    );
    expect(() => completeRestoreFlags({ from: "/b", layout: "dev", sameMembers: true })).toThrow(
      "--same-members stands",
    );
  });
});
