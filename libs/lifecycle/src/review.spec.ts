import type { Flags, Greeting } from "./facts";
import { review, sortVoters, type RunningFacts } from "./review";

const LINEAGE = { clusterId: 9n, ancestors: [] };
const LONG_MS = 60_000;

/** Reviews m1, whose brokers are those of a forced or recovered cluster if its id is odd. */
function reviewed(more: Partial<RunningFacts>, founders = 3, hasLeader = true) {
  const flags = {
    founders: Array.from({ length: founders }, (_, at) => ({ id: BigInt(at + 1), name: `m${at + 1}` })),
    brokersOf: (cluster, id) => (id % 2n === 1n ? `${cluster}~${id}` : cluster),
  } satisfies Partial<Flags> as unknown as Flags;
  const own = { clusterId: 9n, revision: 5, lastIndex: 9, appliedIndex: 9, hasLeader };
  return review({
    ...{ flags, own, record: { hasBegun: true }, cluster: "c", lineage: LINEAGE },
    ...{ peerUrls: [], heard: {}, metMs: LONG_MS, ...more },
  });
}

function greeting(name: string, more: Partial<Greeting> = {}): Greeting {
  return { name, url: `http://${name}`, cluster: "c", brokerCluster: "c", ancestors: [], ...more };
}

describe("a forced member", () => {
  it.each([
    [3, ["m2"], true],
    [3, ["m2", "m3"], false],
    [5, ["m2", "m3"], true],
    [5, ["m2", "m3", "m4"], false],
    [1, ["m2"], true],
  ])("of %i founders takes %p for a minority: %p", (founders, names, mayBeIdle) => {
    const greetings = names.map((name) => greeting(name));
    expect(reviewed({ heard: { greetings } }, founders).otherCluster).toMatchObject({ mayBeIdle });
  });

  it("leaves the others time to give way before it reports them", () => {
    const found = reviewed({ heard: { greetings: [greeting("m2")] }, metMs: 0 });
    expect(found).toEqual({ meetsOtherBrokers: true });
  });

  it("ignores a cluster with another name", () => {
    const greetings = [greeting("m2", { cluster: "d", brokerCluster: "d" })];
    expect(reviewed({ heard: { greetings } })).toEqual({ meetsOtherBrokers: false });
  });
});

describe("a member whose cluster was recovered elsewhere", () => {
  const heard = { greetings: [greeting("m2", { brokerCluster: "c~11", ancestors: [{ clusterId: 9n }] })] };

  it("gives way if it has no leader", () => {
    expect(reviewed({ heard }, 3, false)).toEqual({ step: { kind: "restart" } });
  });

  it("stays for good once it has had a leader beside the successor", () => {
    expect(reviewed({ heard }).step).toEqual({ kind: "change", changes: { rivalId: 9n } });
    expect(reviewed({ heard, record: { hasBegun: true, rivalId: 9n } }, 3, false)).toEqual({
      otherCluster: { url: "http://m2", isSuccessor: true },
    });
  });
});

describe("a founder that has restored the initial backup", () => {
  const agreement = { clusterId: 4n, directories: new Map([[2n, "second"]]) };
  const empty = { clusterId: 4n, revision: 1, lastIndex: 1, appliedIndex: 1, hasLeader: false };

  it.each([
    ["still restores it for one of its cluster", undefined, 0],
    ["has begun without it for one of another cluster", empty, 1],
  ])("takes a founder that %s", (_, copy, others) => {
    const founders = [{ id: 2n, name: "m2", answer: { kind: "begun", agreement, copy } }] as const;
    const facts: Partial<RunningFacts> = {
      heard: { founders },
      lineage: LINEAGE,
      record: { hasBegun: true, agreement },
    };
    expect(sortVoters(facts as RunningFacts).inOtherCluster).toHaveLength(others);
  });
});
