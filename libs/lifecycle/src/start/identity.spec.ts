import {
  nextStepWithAdvice,
  queryStep,
  CORRUPTION,
  IDENTITY,
  JOINING,
  decideNext,
  NODE_WITHOUT_IDS,
  RAFT_NODE,
  USED_RECORD,
  matchesText,
  usedDirectoryWith,
  type FakeResponses,
} from "../../testing/starting-member";

it("a raft-node takes its ids from its flags, unless healing has granted another", () => {
  const identity = { ...IDENTITY, peers: [] };
  const asking = usedDirectoryWith({ membership: JOINING });
  expect(decideNext(RAFT_NODE, asking)).toHaveProperty("identity", identity);
  expect(decideNext({ ...RAFT_NODE, whenEmpty: "added" })).toHaveProperty("identity.origin", "joined");
  const granted = usedDirectoryWith({ membership: { state: "active", admittedId: 7n } });
  expect(decideNext(RAFT_NODE, granted)).toHaveProperty("identity", {
    ...identity,
    memberId: 7n,
    origin: "joined",
  });
});

describe("a raft-node with data, and no ids in its flags", () => {
  const anchor = { memberId: 5n, clusterId: 6n };

  it("runs as its record says, if the anchor agrees", () => {
    expect(decideNext(NODE_WITHOUT_IDS, { anchor: IDENTITY })).toMatchObject({
      kind: "run",
      identity: { memberId: 1n },
    });
  });

  it.each([undefined, IDENTITY])("takes its ids and its cluster from the log otherwise", (identity) => {
    const directory = { anchor, record: { ...USED_RECORD, identity } };
    expect(decideNext(NODE_WITHOUT_IDS, directory)).toMatchObject(queryStep("log"));
    const log = { ...anchor, cluster: "stored" };
    expect(decideNext(NODE_WITHOUT_IDS, directory, { log })).toMatchObject({ record: { identity: log } });
  });

  it("does not open a corrupt log for that", () => {
    expect(decideNext(NODE_WITHOUT_IDS, { anchor, corruption: CORRUPTION })).toMatchObject({
      record: { identity: anchor },
    });
  });

  it("finishes an interrupted --force-new-cluster with the flag, and goes by the log without it", () => {
    const identity = { ...IDENTITY, forced: { clusterId: 20n, token: "c" }, cluster: "former" };
    const directory = { anchor: { memberId: 1n, clusterId: 20n }, record: { ...USED_RECORD, identity } };
    expect(decideNext({ ...NODE_WITHOUT_IDS, forceNewCluster: true }, directory)).toMatchObject({
      data: "force",
    });
    expect(decideNext(NODE_WITHOUT_IDS, directory)).toMatchObject(queryStep("log"));
  });

  it("corrects a name of the cluster that it could not check", () => {
    expect(
      decideNext({ ...NODE_WITHOUT_IDS, cluster: "d" }, { anchor: IDENTITY, corruption: CORRUPTION }),
    ).toMatchObject({
      record: { identity: { cluster: "d" } },
    });
  });

  it.each([undefined, { ...CORRUPTION, part: "state" as const }])(
    "refuses the sound log of another cluster",
    (corruption) => {
      const step = (heard: FakeResponses) =>
        nextStepWithAdvice({ ...NODE_WITHOUT_IDS, cluster: "d" }, { anchor: IDENTITY, corruption }, heard);
      expect(step({})).toMatchObject(queryStep("log"));
      expect(step({ log: IDENTITY })).toMatchObject({
        reason: { kind: "other-cluster-name", stored: "c" },
        ...matchesText(/cluster c, not of d/),
      });
    },
  );
});
