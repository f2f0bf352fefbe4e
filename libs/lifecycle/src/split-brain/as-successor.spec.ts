import { withLossConfirmed } from "@quorate/lineage";
import {
  NEW_LINEAGE,
  REPLACED_ANCESTOR,
  reviewInCluster,
  SERVING,
  sideReport,
} from "../../testing/recovered-cluster";
import { effectsOf, recordAfter } from "../../testing/running-member";
import { FLAGS, serverInfo, USED_RECORD } from "../../testing/starting-member";
import type { PeerLeaderNotice, SideReport } from "../inputs";
import type { MemberRecord } from "../record";

describe("a running member of a successor", () => {
  const unused = { writes: { writtenAfter: 0, isUnused: true, lacksEntry: () => false } };
  const hearing = (state: SideReport["state"]) => ({
    serverInfos: [serverInfo("m3")],
    sideReports: [sideReport(state)],
  });

  describe("after a move", () => {
    const addresses = { formerPeers: ["http://m3"], vacated: [{ memberId: 1n, url: "http://old" }] };
    const moved = { ...USED_RECORD, addresses };
    const seeing = (record: MemberRecord, ...names: string[]) =>
      reviewInCluster(NEW_LINEAGE, {
        record,
        responses: { serverInfos: names.map((name) => serverInfo(name)) },
      });

    it("tells the former members that still run where it is", () => {
      expect(seeing(moved, "m3", "stranger").urlsToAnnounceTo).toEqual(["http://m3"]);
    });

    it("does so also after a second recovery", () => {
      const lineage = { clusterId: 0x19n, ancestors: [{ clusterId: 9n }, REPLACED_ANCESTOR] };
      const review = reviewInCluster(lineage, {
        record: moved,
        responses: { serverInfos: [serverInfo("m3")] },
      });
      expect(review.urlsToAnnounceTo).toEqual(["http://m3"]);
    });

    it("never does so once it has seen its original, even while that restarts", () => {
      const review = seeing(moved, "m3", "old");
      const laterReview = seeing(recordAfter(review, moved), "m3");
      expect([review.urlsToAnnounceTo, laterReview.urlsToAnnounceTo]).toEqual([undefined, undefined]);
    });
  });

  it("stops to go back if it is unused", () => {
    const review = reviewInCluster(NEW_LINEAGE, { ...unused, responses: hearing("outlived") });
    const predecessorUrls = ["http://m3"];
    expect(effectsOf(review)).toEqual({
      changes: [{ kind: "check-cancellation", predecessorUrls }],
      restarts: true,
    });
    expect(recordAfter(review, USED_RECORD)).toEqual({
      ...USED_RECORD,
      cancellation: { state: "checking", predecessorUrls },
    });
  });

  it.each(["leaderless", "fenced"] as const)("doesn't go back to a predecessor that is %s", (state) => {
    const review = reviewInCluster(NEW_LINEAGE, { ...unused, responses: hearing(state) });
    expect(effectsOf(review)).toEqual({
      changes: [{ kind: "serve-in-split-brain", clusterId: 9n, otherSide: SERVING.otherSide }],
      restarts: false,
    });
    expect(recordAfter(review, USED_RECORD)).toEqual({ ...USED_RECORD, splitBrain: SERVING });
  });

  it("tells only its peers that it stays, if it is unused and the other side is fenced", () => {
    const heard = hearing("fenced");
    expect(reviewInCluster(NEW_LINEAGE, { ...unused, responses: heard }).outgoingReport).toEqual({
      report: sideReport("used"),
      urls: [],
    });
    // On shared brokers the other side would read the notice too.
    const flags = { ...FLAGS, hasOwnBroker: false };
    expect(
      reviewInCluster(NEW_LINEAGE, { ...unused, responses: heard, flags }).outgoingReport,
    ).toBeUndefined();
  });

  it.each([
    ["a third cluster", { url: "http://m9", isUnrelated: true }, { url: "http://m9" }],
    ["the fenced side", { url: "http://m3", isUnrelated: true }, { split: "serving", mayBeIdle: true }],
    ["an earlier predecessor", { url: "http://m9" }, { split: "serving", mayBeIdle: true }],
  ])("reports only an unrelated cluster before the split brain, if a peer meets %s", (_, met, reported) => {
    const rival = { ...met, isSuccessor: false };
    const notices: PeerLeaderNotice[] = [
      { sender: 2n, name: "m2", term: 1, leader: 1n, lineage: NEW_LINEAGE, rival },
    ];
    expect(reviewInCluster(NEW_LINEAGE, { responses: { ...hearing("fenced"), notices } })).toMatchObject({
      otherCluster: reported,
      outgoingReport: { report: sideReport("used") },
    });
  });

  it("serves on and says so if it or a peer has a write", () => {
    const notices: PeerLeaderNotice[] = [
      { sender: 2n, name: "m2", term: 1, leader: 1n, lineage: NEW_LINEAGE },
    ];
    for (const facts of [
      { responses: hearing("outlived") },
      { ...unused, responses: { ...hearing("outlived"), notices } },
    ])
      expect(reviewInCluster(NEW_LINEAGE, facts)).toMatchObject({
        outgoingReport: { report: sideReport("used"), urls: ["http://m3"] },
        otherCluster: { split: "serving", mayBeIdle: true },
      });
  });

  it("ends the split brain when the report is about an earlier order", () => {
    const kept = withLossConfirmed(NEW_LINEAGE, REPLACED_ANCESTOR, 9000);
    const record = { ...USED_RECORD, splitBrain: SERVING };
    const review = reviewInCluster(kept, { record, responses: hearing("fenced") });
    expect(effectsOf(review)).toEqual({ changes: [{ kind: "end-split-brain" }], restarts: false });
    expect(recordAfter(review, record)).toEqual(USED_RECORD);
  });
});
