import {
  FENCED,
  successorServerInfo,
  NEW_LINEAGE,
  OLD_LINEAGE,
  SUCCESSOR_RECOVERY_ID,
  OUTLIVING_LINEAGE,
  reviewInCluster,
  sideReport,
} from "../../testing/recovered-cluster";
import { effectsOf, recordAfter } from "../../testing/running-member";
import { REPLACED_AT, USED_RECORD } from "../../testing/starting-member";
import type { PeerLeaderNotice } from "../inputs";
import { ACTIVE_RECORD } from "../record";

describe("a running member of a predecessor", () => {
  const heard = { serverInfos: [successorServerInfo(NEW_LINEAGE)] };
  const writes = { writtenAfter: REPLACED_AT + 1, isUnused: false, lacksEntry: () => false };

  it("restarts to read its log, and lets that start find the successor", () => {
    expect(effectsOf(reviewInCluster(OLD_LINEAGE, { responses: heard }))).toEqual({
      changes: [],
      restarts: true,
    });
    expect(effectsOf(reviewInCluster(OLD_LINEAGE, { responses: heard, record: ACTIVE_RECORD }))).toEqual({
      changes: [{ kind: "set-addresses", addresses: { formerPeers: ["http://m2"] } }],
      restarts: true,
    });
  });

  it("goes on without a restart if it has certainly written since the order", () => {
    const review = reviewInCluster(OLD_LINEAGE, { responses: heard, writes });
    expect(effectsOf(review)).toEqual({
      changes: [{ kind: "outlive", own: OLD_LINEAGE, recovery: SUCCESSOR_RECOVERY_ID }],
      restarts: false,
    });
    expect(recordAfter(review, USED_RECORD)).toEqual({ ...USED_RECORD, lineage: OUTLIVING_LINEAGE });
  });

  it.each([
    [true, "outlived", "cancelling"],
    [false, "leaderless", "held"],
  ] as const)("tells the successor whether it has a leader: %p", (hasLeader, state, split) => {
    expect(reviewInCluster(OUTLIVING_LINEAGE, { responses: heard }, hasLeader)).toMatchObject({
      outgoingReport: { report: sideReport(state), urls: ["http://m2"] },
      otherCluster: { split },
    });
  });

  it("stops serving once the successor is in use, and no longer ranks above it", () => {
    const review = reviewInCluster(OUTLIVING_LINEAGE, {
      responses: { ...heard, sideReports: [sideReport("used")] },
    });
    expect(effectsOf(review)).toEqual({
      changes: [{ kind: "fence", own: OUTLIVING_LINEAGE, otherSide: FENCED.otherSide }],
      restarts: true,
    });
    expect(recordAfter(review, { ...USED_RECORD, lineage: OUTLIVING_LINEAGE })).toEqual({
      ...USED_RECORD,
      lineage: OLD_LINEAGE,
      splitBrain: FENCED,
    });
  });

  it("stops with a peer that is fenced, and stays so while the successor is silent", () => {
    const notices: PeerLeaderNotice[] = [
      { sender: 2n, name: "m2", term: 1, leader: 1n, sideReport: sideReport("fenced") },
    ];
    expect(
      recordAfter(reviewInCluster(OLD_LINEAGE, { responses: { notices } }), USED_RECORD).splitBrain.state,
    ).toBe("fenced");
    expect(reviewInCluster(OLD_LINEAGE, { record: { ...USED_RECORD, splitBrain: FENCED } })).toMatchObject({
      otherCluster: { split: "held" },
      outgoingReport: { report: sideReport("fenced") },
    });
  });

  it("notes where the other side's revisions begin, which the report of a peer doesn't say", () => {
    const record = { ...USED_RECORD, splitBrain: { ...FENCED, otherSide: SUCCESSOR_RECOVERY_ID } };
    expect(
      recordAfter(reviewInCluster(OLD_LINEAGE, { responses: heard, record }), record).splitBrain,
    ).toEqual(FENCED);
  });

  it("is fenced by a successor without a revision if it has a leader", () => {
    const serverInfos = [successorServerInfo({ ...NEW_LINEAGE, ancestors: [{ clusterId: 8n, mark: 5 }] })];
    expect(
      recordAfter(reviewInCluster(OLD_LINEAGE, { responses: { serverInfos } }), USED_RECORD).splitBrain.state,
    ).toBe("fenced");
    expect(effectsOf(reviewInCluster(OLD_LINEAGE, { responses: { serverInfos } }, false))).toEqual({
      changes: [],
      restarts: true,
    });
  });
});
