import { AFTER_FAILOVER, FOLLOWER_INTENT } from "../../testing/recovered-cluster";
import {
  advised,
  queryStep,
  CORRUPTION,
  IDENTITY,
  LINEAGE,
  next,
  RAFT_NODE,
  retired,
  RUN,
  says,
  usedBy,
  usedWith,
} from "../../testing/starting-member";
import { NO_RECORD } from "../record";
import { afterRecovery } from "../recovery";

const force = { forceNewCluster: true };

describe("--force-new-cluster", () => {
  const forcedTo = (clusterId: bigint, token?: string) => usedBy({ forced: { clusterId, token } });

  it("stores the id of a forced cluster before it uses it", () => {
    expect(next({ forceNewCluster: true })).toMatchObject({
      record: { identity: { forced: { clusterId: 21n } } },
    });
  });

  it("notes the voters that it leaves under the same name, and keeps the ancestors", () => {
    const ancestors = [{ clusterId: 3n }];
    const directory = usedWith({
      lineage: { ...LINEAGE, ancestors },
      addresses: { formerPeers: ["http://m4"] },
    });
    const voters = [{ name: "m2", peerUrls: ["http://m2"] }];
    expect(next(force, directory, { voters: undefined })).toEqual(queryStep("voters"));
    expect(next(force, directory, { voters })).toMatchObject({
      record: {
        lineage: { clusterId: 21n, ancestors },
        addresses: { formerPeers: [], forcedFrom: { clusterId: 8n, voters } },
      },
    });
  });

  it("keeps the name on shared brokers too, and asks for no voters if it gets a new one", () => {
    const shared = { ...force, hasOwnBroker: false };
    expect(next(shared)).toHaveProperty("record.identity.forced.clusterId", 21n);
    expect(next({ ...shared, givenCluster: "d" }, {}, { voters: undefined })).toMatchObject({
      record: { identity: { forced: { clusterId: 20n, token: "d" } }, addresses: { forcedFrom: undefined } },
    });
  });

  it("goes on with the stored id, without the former peers", () => {
    const flags = { ...force, givenCluster: "d" };
    const connection = next(flags, forcedTo(20n, "d"));
    expect(connection).toMatchObject({ kind: "connect", network: { brokerCluster: "d", peers: [] } });
    expect(next(flags, forcedTo(20n, "d"), {}, connection as object)).toMatchObject({
      ...{ kind: "run", data: "force", warnings: [] },
      identity: { cluster: "d", clusterId: 20n, peers: [], forced: { clusterId: 20n, token: "d" } },
    });
  });

  it("is ignored if it is left in place", () => {
    const record = { ...RUN, identity: { ...IDENTITY, forced: { clusterId: 8n, token: undefined } } };
    expect(next({ forceNewCluster: true }, { record })).toMatchObject({ kind: "run", data: "open" });
  });

  it("is still ignored after the member has followed a failover", () => {
    const record = afterRecovery(
      { ...RUN, identity: { ...IDENTITY, forced: { clusterId: 8n, token: undefined } } },
      FOLLOWER_INTENT,
    );
    expect(next({ forceNewCluster: true }, { record })).toMatchObject({ kind: "run", data: "open" });
  });

  it("works again only with a token that is new", () => {
    for (const givenCluster of [undefined, "t", "c"])
      expect(advised({ ...force, givenCluster }, forcedTo(8n, "t"))).toMatchObject({
        ...{ data: "open", identity: { forced: { clusterId: 8n, token: givenCluster } } },
        warnings: expect.arrayContaining([{ kind: "force-ignored", because: "repeated" }]),
        texts: expect.arrayContaining([expect.stringMatching(/the last start had it/)]),
      });
    expect(next({ ...force, givenCluster: "d" }, forcedTo(8n, "t")).kind).toBe("write");
  });

  it("refuses corrupt data", () => {
    expect(advised(force, { corruption: CORRUPTION })).toMatchObject({
      reason: { kind: "force-needs-whole-data" },
      code: "fenced",
      ...says(/Leave the flag out/),
    });
  });

  it("doesn't force the empty directory that healing has left", () => {
    const directory = {
      contents: "empty",
      hasQuarantined: true,
      record: { ...NO_RECORD, identity: IDENTITY },
    } as const;
    expect(next({ autoHeal: true, forceNewCluster: true }, directory)).toMatchObject({
      record: { membership: { state: "joining", memberId: 77n } },
    });
  });
});

describe("--force-new-cluster on a raft-node", () => {
  it("gives it a mark of its own, unless its log has the id already", () => {
    const flags = {
      forceNewCluster: true,
      hasOwnBroker: false,
      isSeparateNode: true,
      givenIds: { memberId: 1n, clusterId: 30n },
    };
    expect(next(flags, { anchor: { memberId: 1n, clusterId: 30n } })).not.toHaveProperty("lineage.mark");
    expect(next(flags, { anchor: { memberId: 1n, clusterId: 8n } })).toHaveProperty(
      "lineage.mark",
      expect.any(Number),
    );
  });

  it("gives it another mark each time, and no ancestors", () => {
    const drawing = (directoryId: string) =>
      next(
        { ...RAFT_NODE, ...force },
        { anchor: { memberId: 1n, clusterId: 3n } },
        {},
        { randomIds: { directoryId } as never },
      );
    expect(drawing("a")).toMatchObject({ lineage: { ancestors: [] }, warnings: [] });
    expect(drawing("a")).not.toEqual(drawing("b"));
    expect(next({ ...RAFT_NODE, ...force })).toHaveProperty("lineage", LINEAGE);
  });

  it("doesn't let retired data vote again in the same cluster", () => {
    const flags = {
      isSeparateNode: true,
      givenIds: { memberId: 1n, clusterId: 8n },
      hasOwnBroker: false,
      forceNewCluster: true,
    };
    expect(next(flags, retired("rolled-back")).kind).toBe("refuse");
    expect(
      next({ ...flags, givenIds: { memberId: 1n, clusterId: 9n } }, retired("rolled-back")),
    ).toMatchObject({
      data: "force",
    });
  });

  it("doesn't keep it from following a failover", () => {
    expect(
      next({ ...RAFT_NODE, forceNewCluster: true }, { record: { ...RUN, notedSuccessor: AFTER_FAILOVER } }),
    ).toMatchObject({ record: { recovery: { state: "applying", order: FOLLOWER_INTENT } } });
  });
});
