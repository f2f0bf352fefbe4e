import { ANY_MARK } from "@quorate/lineage";
import {
  queryStep,
  IDENTITY,
  joinStep,
  decideNext,
  OFFLINE,
  successorWithMark,
  UNUSED_DIRECTORY,
  usedDirectoryWith,
} from "../../testing/starting-member";

describe("a start on the data of etcd", () => {
  const etcd = { memberId: 4n, clusterId: 8n, cluster: "e", peers: ["http://m2"] };
  const directory = { ...UNUSED_DIRECTORY, etcd };
  const on = (cluster: string) => ({
    network: { cluster, brokerCluster: cluster, ancestors: [], peers: etcd.peers },
  });
  const identity = { ...etcd, name: "m1", origin: "joined", hasRun: false };

  it("connects to etcd's peers, and takes over under etcd's ids", () => {
    expect(decideNext({}, directory, {}, OFFLINE)).toEqual({ kind: "connect", ...on("e") });
    expect(decideNext({}, directory, {}, on("e"))).toEqual({
      kind: "take-over",
      identity,
      gaveUpPreferredName: false,
    });
    expect(decideNext({}, directory, {}, { takeover: { kind: "done" } })).toMatchObject(joinStep(4n));
  });

  it("changes to the name that the others use", () => {
    const takeover = { kind: "renamed", cluster: "f", gaveUpPreferredName: true } as const;
    expect(decideNext({}, directory, {}, { takeover, ...on("f") })).toMatchObject({
      identity: { cluster: "f" },
      gaveUpPreferredName: true,
    });
  });

  it("talks to nobody if it is forced", () => {
    expect(decideNext({ forceNewCluster: true, explicitCluster: "c" }, directory, {}, OFFLINE)).toMatchObject(
      {
        identity: { ...identity, cluster: "c", forced: { clusterId: 21n, token: "c" } },
      },
    );
  });
});

describe("a member that has just taken over from etcd", () => {
  it("looks for a successor once", () => {
    const done = { takeover: { kind: "done" } } as const;
    expect(decideNext({}, {}, { serverInfos: undefined }, { ...done, ...OFFLINE })).toEqual(
      queryStep("serverInfos", { urls: IDENTITY.peers, purpose: "check" }),
    );
    expect(decideNext({}, {}, {}, done).kind).toBe("run");
    expect(
      decideNext(
        {},
        usedDirectoryWith({ etcdRestore: { revivedClusterId: 8n } }),
        { serverInfos: [successorWithMark(5)] },
        done,
      ).kind,
    ).toBe("run");
    expect(decideNext({ hasOwnBroker: false }, {}, { serverInfos: undefined }, done).kind).toBe("run");
  });

  it("keeps its data if a recovery has replaced their cluster id", () => {
    const step = decideNext(
      {},
      {},
      { serverInfos: [successorWithMark(ANY_MARK)] },
      { takeover: { kind: "done" } },
    );
    expect(step).toMatchObject({ kind: "write", record: { etcdRestore: { revivedClusterId: 8n } } });
  });
});
