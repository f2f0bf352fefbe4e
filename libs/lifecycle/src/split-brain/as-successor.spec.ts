import { withLossConfirmed } from "@quorate/lineage";
import { NEW, REPLACED, reviewInCluster, SERVING, sideReport } from "../../testing/recovered-cluster";
import { effectsOf, recordAfter } from "../../testing/running-member";
import { FLAGS, serverInfo, RUN } from "../../testing/starting-member";
import type { Notice, SideReport } from "../facts";

describe("a running member of a successor", () => {
  const unused = { writes: { after: 0, isUnused: true, lacks: () => false } };
  const hearing = (state: SideReport["state"]) => ({
    serverInfos: [serverInfo("m3")],
    sideReports: [sideReport(state)],
  });

  it("stops to go back if it is unused", () => {
    const review = reviewInCluster(NEW, { ...unused, responses: hearing("outlived") });
    const predecessorUrls = ["http://m3"];
    expect(effectsOf(review)).toEqual({
      changes: [{ kind: "check-cancellation", predecessorUrls }],
      restarts: true,
    });
    expect(recordAfter(review, RUN)).toEqual({
      ...RUN,
      cancellation: { state: "checking", predecessorUrls },
    });
  });

  it.each(["leaderless", "fenced"] as const)("doesn't go back to a predecessor that is %s", (state) => {
    const review = reviewInCluster(NEW, { ...unused, responses: hearing(state) });
    expect(effectsOf(review)).toEqual({
      changes: [{ kind: "serve-in-split-brain", clusterId: 9n, otherSide: SERVING.otherSide }],
      restarts: false,
    });
    expect(recordAfter(review, RUN)).toEqual({ ...RUN, splitBrain: SERVING });
  });

  it("tells only its peers that it stays, if it is unused and the other side is fenced", () => {
    const heard = hearing("fenced");
    expect(reviewInCluster(NEW, { ...unused, responses: heard }).tells).toEqual({ report: sideReport("used"), urls: [] });
    // On shared brokers the other side would read the notice too.
    const flags = { ...FLAGS, hasOwnBroker: false };
    expect(reviewInCluster(NEW, { ...unused, responses: heard, flags }).tells).toBeUndefined();
  });

  it.each([
    ["a third cluster", { url: "http://m9", isUnrelated: true }, { url: "http://m9" }],
    ["the fenced side", { url: "http://m3", isUnrelated: true }, { split: "serving", mayBeIdle: true }],
    ["an earlier predecessor", { url: "http://m9" }, { split: "serving", mayBeIdle: true }],
  ])("reports only an unrelated cluster before the split brain, if a peer meets %s", (_, met, reported) => {
    const rival = { ...met, isSuccessor: false };
    const notices: Notice[] = [{ sender: 2n, name: "m2", term: 1, leader: 1n, lineage: NEW, rival }];
    expect(reviewInCluster(NEW, { responses: { ...hearing("fenced"), notices } })).toMatchObject({
      otherCluster: reported,
      tells: { report: sideReport("used") },
    });
  });

  it("serves on and says so if it or a peer has a write", () => {
    const notices: Notice[] = [{ sender: 2n, name: "m2", term: 1, leader: 1n, lineage: NEW }];
    for (const facts of [
      { responses: hearing("outlived") },
      { ...unused, responses: { ...hearing("outlived"), notices } },
    ])
      expect(reviewInCluster(NEW, facts)).toMatchObject({
        tells: { report: sideReport("used"), urls: ["http://m3"] },
        otherCluster: { split: "serving", mayBeIdle: true },
      });
  });

  it("ends the split brain when the report is about an earlier order", () => {
    const kept = withLossConfirmed(NEW, REPLACED, 9000);
    const record = { ...RUN, splitBrain: SERVING };
    const review = reviewInCluster(kept, { record, responses: hearing("fenced") });
    expect(effectsOf(review)).toEqual({ changes: [{ kind: "end-split-brain" }], restarts: false });
    expect(recordAfter(review, record)).toEqual(RUN);
  });
});
