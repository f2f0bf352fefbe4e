import { formatStoredJson } from "@quorate/storage";
import { CommandError } from "../terminal/command-error";
import {
  checkMatchesTopology,
  formatInitialCluster,
  newTopology,
  nextMemberName,
  parseTopology,
  currentMembers,
  withMember,
  withoutMember,
  TOPOLOGY_JSON,
} from "./topology";

const anything = { cluster: undefined, members: undefined };

function counter(): () => bigint {
  let next = 0xa0n;
  return () => next++;
}

describe("newTopology", () => {
  it("defaults to three members and the name dev", () => {
    const topology = newTopology(anything, counter());
    expect(topology).toEqual({
      cluster: "dev",
      clusterId: "a0",
      members: [
        { name: "n1", memberId: "a1" },
        { name: "n2", memberId: "a2" },
        { name: "n3", memberId: "a3" },
      ],
      initialized: false,
    });
    expect(formatInitialCluster(topology)).toBe("n1=a1,n2=a2,n3=a3");
  });
});

describe("parseTopology", () => {
  it("reads its own output", () => {
    const topology = { ...newTopology({ cluster: "blue", members: 5 }, counter()), initialized: true };
    expect(parseTopology(formatStoredJson(TOPOLOGY_JSON, topology), "topology.json")).toEqual(topology);
  });

  it.each([
    "",
    "{}",
    "[]",
    '{"cluster":"a","clusterId":"zz","members":[]}',
    '{"cluster":"a","clusterId":"1","members":[]}',
  ])("reports corrupt content: %p", (text) => {
    expect(() => parseTopology(text, "topology.json")).toThrow(/topology.json is corrupt\. .*--fresh/);
  });
});

describe("a topology after changes of its members", () => {
  const founded = newTopology(anything, counter());
  const grown = withMember(founded, { name: "n4", memberId: "d4" });
  const topology = withoutMember(grown, "n2");

  it("has the current and the founding members", () => {
    expect(currentMembers(topology).map(({ name }) => name)).toEqual(["n1", "n3", "n4"]);
    expect(formatInitialCluster(topology)).toBe("n1=a1,n2=a2,n3=a3");
  });

  it("never uses a name twice", () => {
    expect(nextMemberName(founded)).toBe("n4");
    expect(nextMemberName(withoutMember(grown, "n4"))).toBe("n5");
  });

  it("can be written and read", () => {
    expect(parseTopology(formatStoredJson(TOPOLOGY_JSON, topology), "topology.json")).toEqual(topology);
  });
});

describe("checkMatchesTopology", () => {
  const topology = newTopology(anything, counter());

  it("accepts the stored cluster if no flag contradicts it", () => {
    expect(() => checkMatchesTopology(topology, anything, "d")).not.toThrow();
    expect(() => checkMatchesTopology(topology, { cluster: "dev", members: 3 }, "d")).not.toThrow();
  });

  it.each([
    { cluster: undefined, members: 5 },
    { cluster: "other", members: undefined },
  ])("refuses flags for another cluster: %p", (requested) => {
    expect(() => checkMatchesTopology(topology, requested, "d")).toThrow(CommandError);
  });
});
