import { AFTER_FAILOVER, FOLLOWER_INTENT } from "../../testing/recovered-cluster";
import {
  queryStep,
  decideNext,
  OFFLINE,
  RAFT_NODE,
  USED_RECORD,
  successorWithMark,
  usedDirectoryWith,
} from "../../testing/starting-member";
import { recordAfterRecovery } from "../recovery";

describe("a starting member with data", () => {
  it("first greets every address that it knows, and waits for its own ones", () => {
    const directory = usedDirectoryWith({ addresses: { own: ["http://old"], formerPeers: ["http://m4"] } });
    const [own, others] = [
      ["http://m1", "http://old"],
      ["http://m2", "http://m3", "http://m4"],
    ];
    expect(
      decideNext({ seedPeerUrls: ["http://m3"] }, directory, { serverInfos: undefined }, OFFLINE),
    ).toEqual(
      queryStep("serverInfos", { urls: [...own, ...others], purpose: "start", urlsWithLongTimeout: own }),
    );
    expect(decideNext({}, {}, { serverInfos: undefined })).toEqual(
      queryStep("serverInfos", { urls: ["http://m2"], purpose: "check" }),
    );
  });

  it("greets nobody if it has no broker of its own, but looks for a failover even if it was restored on purpose", () => {
    expect(decideNext({ hasOwnBroker: false }, {}, { serverInfos: undefined }).kind).toBe("run");
    expect(
      decideNext({}, usedDirectoryWith({ etcdRestore: { revivedClusterId: 8n } }), {
        serverInfos: undefined,
      }),
    ).toMatchObject(queryStep("serverInfos"));
  });

  it("greets as a possible clone that was restored on purpose, and keeps its data", () => {
    const directory = usedDirectoryWith({
      etcdRestore: { revivedClusterId: 8n },
      addresses: { vacated: [{ memberId: 1n, url: "http://old" }] },
    });
    expect(decideNext({}, directory, { serverInfos: undefined })).toMatchObject(queryStep("serverInfos"));
    expect(decideNext({}, directory, { serverInfos: [successorWithMark(5)] }).kind).toBe("run");
  });

  it("keeps its data if the recovery was one of an earlier cluster with the same id", () => {
    expect(decideNext({}, {}, { serverInfos: [successorWithMark(4)] })).toMatchObject({ kind: "run" });
  });

  it("keeps its data beside a successor if they were restored on purpose", () => {
    const record = { ...USED_RECORD, etcdRestore: { revivedClusterId: 8n } };
    expect(decideNext({}, { record }, { serverInfos: [successorWithMark(5)] })).toMatchObject({
      kind: "run",
    });
  });

  it("doesn't give way to a recovery of its original", () => {
    const addresses = { own: ["http://m1"], vacated: [{ memberId: 1n, url: "http://old" }] };
    const serverInfos = [{ ...successorWithMark(5), url: "http://old" }];
    expect(decideNext({}, usedDirectoryWith({ addresses }), { serverInfos })).toMatchObject({ kind: "run" });
  });

  it("runs after a failover as a raft-node whose flags have the former id", () => {
    expect(
      decideNext(RAFT_NODE, { record: recordAfterRecovery(USED_RECORD, FOLLOWER_INTENT) }),
    ).toMatchObject({
      kind: "run",
      lineage: AFTER_FAILOVER,
    });
  });
});
