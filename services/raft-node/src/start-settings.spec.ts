import { parseNodeOptions } from "./options";

const parse = (...flags: string[]) =>
  parseNodeOptions(["--name=n3", "--cluster=c", "--data-dir=d", ...flags], {});
const idWith = (...flags: string[]) => parse(...flags).initialCluster.find(({ name }) => name === "n3")!.id;

describe("the start of a raft-node", () => {
  it("gives an initial member the id that the others expect only if it has their list", () => {
    const expected = idWith("--initial-cluster=n1,n2,n3");
    expect(idWith("--initial-cluster=n3,n1,n2")).toBe(expected);
    expect([idWith(), idWith("--initial-cluster=n1,n3")]).not.toContain(expected);
  });

  it.each([
    ["--join", { initialClusterState: "join", autoHeal: true, requestedRole: "voter" }],
    ["--join=false", { initialClusterState: "new", autoHeal: false }],
    ["--join=http://n1:2380 --spare", { mustJoin: true, requestedRole: "spare" }],
    [
      "--member-id=1 --cluster-id=2 --initial-cluster=n3=1 --standby",
      { initialClusterState: "existing", requestedRole: "return" },
    ],
  ])("reads %s", (flags, expected) => expect(parse(...flags.split(" "))).toMatchObject(expected));

  it.each([
    ["--initial-cluster=n1,n2", "does not name n3"],
    ["--initial-cluster=n3,n3", "twice"],
    ["--initial-cluster=n3=a3", "--member-id is required"],
    ["--member-id=a3", "--cluster-id is required"],
    ["--spare", "needs --join"],
  ])("refuses %s", (flag, text) => expect(() => parse(flag)).toThrow(text));
});
