import { activeRecordWith, createReviewInput, OWN_LINEAGE, runReview } from "../../testing/running-member";
import { serverInfo } from "../../testing/starting-member";
import { seesPredecessor } from "./while-running";

describe("a forced member", () => {
  it.each([
    [3, ["m2"], true],
    [3, ["m2", "m3"], false],
    [5, ["m2", "m3"], true],
    [5, ["m2", "m3", "m4"], false],
    [1, ["m2"], true],
  ])("of %i initial members takes %p for a minority: %p", (initialMembers, names, mayBeIdle) => {
    const serverInfos = names.map((name) => serverInfo(name));
    expect(runReview({ responses: { serverInfos } }, initialMembers).otherCluster).toMatchObject({
      mayBeIdle,
    });
  });

  it.each([
    [["m2", "m3", "spare"], true],
    [["m2", "m3", "m4"], false],
  ])("counts %p among the voters that it has left, whatever its flags say", (names, mayBeIdle) => {
    const voters = [1, 2, 3, 4, 5].map((n) => ({ name: `m${n}`, peerUrls: [] }));
    const record = activeRecordWith({ forcedFrom: { clusterId: 7n, voters } });
    const serverInfos = names.map((name) => serverInfo(name, { brokerCluster: "c~7" }));
    expect(runReview({ record, responses: { serverInfos } }, 1).otherCluster).toMatchObject({ mayBeIdle });
  });

  it("ignores a cluster with another name", () => {
    const serverInfos = [serverInfo("m2", { cluster: "d", brokerCluster: "d" })];
    expect(runReview({ responses: { serverInfos } })).toEqual({ seesOtherBrokers: false, changes: [] });
  });
});

describe("a running member", () => {
  it("takes a forced cluster that calls for one with a leader, after eight seconds", () => {
    const callers = ["c~9", "c~5"].map((brokerCluster) => ({ cluster: "c", brokerCluster }));
    expect(runReview({ responses: { callers }, otherBrokersSeenMs: 8000 }).rival).toEqual({
      url: "the brokers named c~5",
      isSuccessor: false,
      isUnrelated: true,
      mayBeIdle: false,
    });
  });

  it("takes a single member of a cluster that it has replaced for one with a leader", () => {
    const lineage = { clusterId: 9n, ancestors: [{ clusterId: 7n }, { clusterId: 4n }] };
    expect(runReview({ lineage, responses: { serverInfos: [serverInfo("m2")] } }).rival).toMatchObject({
      isUnrelated: false,
    });
    const other = serverInfo("m2", { brokerCluster: "c~5" });
    expect(runReview({ lineage, responses: { serverInfos: [other] } }).rival).toMatchObject({
      isUnrelated: true,
    });
  });

  it("sees a cluster that it has replaced, also through an earlier recovery", () => {
    const lineage = { clusterId: 9n, ancestors: [{ clusterId: 4n }, { clusterId: 7n }] };
    const sees = (brokerCluster: string) =>
      seesPredecessor(
        createReviewInput({ lineage, responses: { serverInfos: [serverInfo("m2", { brokerCluster })] } }),
      );
    expect(["c", "c~7", "c~5"].map(sees)).toEqual([true, true, false]);
  });

  it("stays ready after a restore beside one member of a cluster that was recovered before", () => {
    const serverInfos = [serverInfo("m3", { brokerCluster: "c~5", ancestors: [{ clusterId: 4n }] })];
    const met = (restoredIndex?: number) =>
      runReview({ lineage: { ...OWN_LINEAGE, restoredIndex }, responses: { serverInfos } });
    expect([met(7).otherCluster?.mayBeIdle, met().otherCluster?.mayBeIdle]).toEqual([true, false]);
  });

  it("counts the voters that it has left only for their own cluster", () => {
    const voters = ["m1", "m2", "m3"].map((name) => ({ name, peerUrls: [] }));
    const record = activeRecordWith({ forcedFrom: { clusterId: 7n, voters } });
    const serverInfos = [serverInfo("m2", { brokerCluster: "c~5" })];
    expect(runReview({ record, responses: { serverInfos } }).otherCluster).toMatchObject({
      mayBeIdle: false,
    });
  });

  it("reports a clone that has called, and stays ready", () => {
    expect(runReview({ isDialedByClone: true }).otherCluster).toMatchObject({
      twin: "copy",
      isSuccessor: false,
      isUnrelated: true,
      mayBeIdle: true,
    });
  });
});
