import { asks, EMPTY, FENCE, IDENTITY, LEADER, next, RAFT_NODE, RUN, says } from "../testing/starting-member";

const NODE = { ...RAFT_NODE, givenIds: undefined, givenCluster: "c" };

describe("a raft-node with data, and no ids in its flags", () => {
  const anchor = { memberId: 5n, clusterId: 6n };

  it("runs as its record says, if the anchor agrees", () => {
    expect(next(NODE, { anchor: IDENTITY })).toMatchObject({ kind: "run", identity: { memberId: 1n } });
  });

  it.each([undefined, IDENTITY])("takes its ids and its cluster from the log otherwise", (identity) => {
    const folder = { anchor, record: { ...RUN, identity } };
    expect(next(NODE, folder)).toMatchObject(asks("log"));
    const log = { ...anchor, cluster: "stored" };
    expect(next(NODE, folder, { log })).toMatchObject({ record: { identity: log } });
  });

  it("does not open a damaged log for that", () => {
    expect(next(NODE, { anchor, fence: FENCE })).toMatchObject({ record: { identity: anchor } });
  });

  it("finishes an interrupted --force-new-cluster with the flag, and goes by the log without it", () => {
    const identity = { ...IDENTITY, forced: { clusterId: 20n, token: "c" }, cluster: "former" };
    const folder = { anchor: { memberId: 1n, clusterId: 20n }, record: { ...RUN, identity } };
    expect(next({ ...NODE, forceNewCluster: true }, folder)).toMatchObject({ data: "force" });
    expect(next(NODE, folder)).toMatchObject(asks("log"));
  });

  it("corrects a name of the cluster that it could not check", () => {
    expect(next({ ...NODE, cluster: "d" }, { anchor: IDENTITY, fence: FENCE })).toMatchObject({
      record: { identity: { cluster: "d" } },
    });
  });

  it.each([undefined, { ...FENCE, part: "state" as const }])(
    "refuses the sound log of another cluster",
    (fence) => {
      const step = (heard: object) => next({ ...NODE, cluster: "d" }, { anchor: IDENTITY, fence }, heard);
      expect(step({})).toMatchObject(asks("log"));
      expect(step({ log: IDENTITY })).toMatchObject(says(/cluster c, not of d/));
    },
  );
});

describe("a raft-node without data and ids", () => {
  it.each([false, true])("refuses a directory with other files (--join: %s)", (mustJoin) => {
    expect(next({ ...NODE, mustJoin }, { ...EMPTY, contents: "other-files" })).toMatchObject(
      says(/other files/),
    );
  });

  it("does not join under the name of a member that runs", () => {
    expect(next({ ...NODE, mustJoin: true, name: LEADER.name }, EMPTY, { notices: [LEADER] })).toMatchObject(
      says(/another --name/),
    );
  });

  it("returns as a standby once a failover has made it set its data aside", () => {
    const notices = [
      { ...LEADER, lineage: { clusterId: 9n, ancestors: [{ clusterId: 8n, isFailover: true }] } },
    ];
    const record = { hasBegun: false, admission: { memberId: 7n, isGranted: false } };
    expect(
      next({ ...NODE, requestedRole: "voter" }, { ...EMPTY, record, hasSetAside: true }, { notices }),
    ).toMatchObject(asks("verdict", { application: { requestedRole: "standby" } }));
  });

  it("waits for the answer of a founder that runs", () => {
    const founders = [{ id: LEADER.sender, name: LEADER.name, answer: undefined }];
    expect(next(NODE, EMPTY, { notices: [LEADER], founders, reports: undefined })).toMatchObject({
      kind: "wait",
    });
  });

  it("takes its id as a late founder only if it has never run", () => {
    const reports = [{ clusterId: 8n, members: [{ id: 1n, peerUrls: [] }] }];
    const after = (past: string) => next(NODE, EMPTY, { notices: [LEADER], reports, past });
    expect(after("unknown")).toMatchObject({ kind: "wait" });
    expect(after("never-ran")).toMatchObject({ record: { identity: { memberId: 1n, origin: "joined" } } });
    for (const past of ["has-run", "has-founded"]) expect(after(past)).toMatchObject(says(/has run before/));
  });
});
