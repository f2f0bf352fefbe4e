import { AFTER_FAILOVER, FOLLOWER_INTENT } from "../../testing/recovered-cluster";
import {
  nextStepWithAdvice,
  queryStep,
  CORRUPTION,
  IDENTITY,
  LINEAGE,
  decideNext,
  RAFT_NODE,
  retiredDirectory,
  USED_RECORD,
  matchesText,
  directoryUsedBy,
  usedDirectoryWith,
} from "../../testing/starting-member";
import { NO_RECORD } from "../record";
import { recordAfterRecovery } from "../recovery";

const force = { forceNewCluster: true };

describe("--force-new-cluster", () => {
  const forcedTo = (clusterId: bigint, token?: string) => directoryUsedBy({ forced: { clusterId, token } });

  it("stores the id of a forced cluster before it uses it", () => {
    expect(decideNext({ forceNewCluster: true })).toMatchObject({
      record: { identity: { forced: { clusterId: 21n } } },
    });
  });

  it("notes the voters that it leaves under the same name, and keeps the ancestors", () => {
    const ancestors = [{ clusterId: 3n }];
    const directory = usedDirectoryWith({
      lineage: { ...LINEAGE, ancestors },
      addresses: { formerPeers: ["http://m4"] },
    });
    const voters = [{ name: "m2", peerUrls: ["http://m2"] }];
    expect(decideNext(force, directory, { voters: undefined })).toEqual(queryStep("voters"));
    expect(decideNext(force, directory, { voters })).toMatchObject({
      record: {
        lineage: { clusterId: 21n, ancestors },
        addresses: { formerPeers: [], forcedFrom: { clusterId: 8n, voters } },
      },
    });
  });

  it("keeps the name on shared brokers too, and asks for no voters if it gets a new one", () => {
    const shared = { ...force, hasOwnBroker: false };
    expect(decideNext(shared)).toHaveProperty("record.identity.forced.clusterId", 21n);
    expect(decideNext({ ...shared, explicitCluster: "d" }, {}, { voters: undefined })).toMatchObject({
      record: { identity: { forced: { clusterId: 20n, token: "d" } }, addresses: { forcedFrom: undefined } },
    });
  });

  it("goes on with the stored id, without the former peers", () => {
    const flags = { ...force, explicitCluster: "d" };
    const connection = decideNext(flags, forcedTo(20n, "d"));
    expect(connection).toMatchObject({ kind: "connect", network: { brokerCluster: "d", peers: [] } });
    expect(decideNext(flags, forcedTo(20n, "d"), {}, connection as object)).toMatchObject({
      ...{ kind: "run", data: "force", warnings: [] },
      identity: { cluster: "d", clusterId: 20n, peers: [], forced: { clusterId: 20n, token: "d" } },
    });
  });

  it("is ignored if it is left in place", () => {
    const record = { ...USED_RECORD, identity: { ...IDENTITY, forced: { clusterId: 8n, token: undefined } } };
    expect(decideNext({ forceNewCluster: true }, { record })).toMatchObject({ kind: "run", data: "open" });
  });

  it("is still ignored after the member has followed a failover", () => {
    const record = recordAfterRecovery(
      { ...USED_RECORD, identity: { ...IDENTITY, forced: { clusterId: 8n, token: undefined } } },
      FOLLOWER_INTENT,
    );
    expect(decideNext({ forceNewCluster: true }, { record })).toMatchObject({ kind: "run", data: "open" });
  });

  it("works again only with a token that is new", () => {
    for (const givenCluster of [undefined, "t", "c"])
      expect(
        nextStepWithAdvice({ ...force, explicitCluster: givenCluster }, forcedTo(8n, "t")),
      ).toMatchObject({
        ...{ data: "open", identity: { forced: { clusterId: 8n, token: givenCluster } } },
        warnings: expect.arrayContaining([{ kind: "force-ignored", because: "repeated" }]),
        texts: expect.arrayContaining([expect.stringMatching(/the last start had it/)]),
      });
    expect(decideNext({ ...force, explicitCluster: "d" }, forcedTo(8n, "t")).kind).toBe("write");
  });

  it("refuses corrupt data", () => {
    expect(nextStepWithAdvice(force, { corruption: CORRUPTION })).toMatchObject({
      reason: { kind: "force-needs-whole-data" },
      code: "fenced",
      ...matchesText(/Leave the flag out/),
    });
  });

  it("doesn't force the empty directory that healing has left", () => {
    const directory = {
      contents: "empty",
      hasQuarantined: true,
      record: { ...NO_RECORD, identity: IDENTITY },
    } as const;
    expect(decideNext({ autoHeal: true, forceNewCluster: true }, directory)).toMatchObject({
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
      explicitIds: { memberId: 1n, clusterId: 30n },
    };
    expect(decideNext(flags, { anchor: { memberId: 1n, clusterId: 30n } })).not.toHaveProperty(
      "lineage.mark",
    );
    expect(decideNext(flags, { anchor: { memberId: 1n, clusterId: 8n } })).toHaveProperty(
      "lineage.mark",
      expect.any(Number),
    );
  });

  it("gives it another mark each time, and no ancestors", () => {
    const drawing = (directoryId: string) =>
      decideNext(
        { ...RAFT_NODE, ...force },
        { anchor: { memberId: 1n, clusterId: 3n } },
        {},
        { randomIds: { directoryId } as never },
      );
    expect(drawing("a")).toMatchObject({ lineage: { ancestors: [] }, warnings: [] });
    expect(drawing("a")).not.toEqual(drawing("b"));
    expect(decideNext({ ...RAFT_NODE, ...force })).toHaveProperty("lineage", LINEAGE);
  });

  it("doesn't let retired data vote again in the same cluster", () => {
    const flags = {
      isSeparateNode: true,
      explicitIds: { memberId: 1n, clusterId: 8n },
      hasOwnBroker: false,
      forceNewCluster: true,
    };
    expect(decideNext(flags, retiredDirectory("rolled-back")).kind).toBe("refuse");
    expect(
      decideNext({ ...flags, explicitIds: { memberId: 1n, clusterId: 9n } }, retiredDirectory("rolled-back")),
    ).toMatchObject({
      data: "force",
    });
  });

  it("doesn't keep it from following a failover", () => {
    expect(
      decideNext(
        { ...RAFT_NODE, forceNewCluster: true },
        { record: { ...USED_RECORD, notedSuccessor: AFTER_FAILOVER } },
      ),
    ).toMatchObject({ record: { recovery: { state: "applying", order: FOLLOWER_INTENT } } });
  });
});
