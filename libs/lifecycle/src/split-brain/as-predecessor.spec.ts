import {
  FENCED,
  successorServerInfo,
  NEW,
  OLD,
  SUCCESSOR_RECOVERY_ID,
  OUTLIVING,
  reviewInCluster,
  sideReport,
} from "../../testing/recovered-cluster";
import { effectsOf, recordAfter } from "../../testing/running-member";
import { REPLACED_AT, RUN } from "../../testing/starting-member";
import type { Notice } from "../facts";
import { ACTIVE_RECORD } from "../record";

describe("a running member of a predecessor", () => {
  const heard = { serverInfos: [successorServerInfo(NEW)] };
  const writes = { after: REPLACED_AT + 1, isUnused: false, lacks: () => false };

  it("restarts to read its log, and lets that start find the successor", () => {
    expect(effectsOf(reviewInCluster(OLD, { responses: heard }))).toEqual({ changes: [], restarts: true });
    expect(effectsOf(reviewInCluster(OLD, { responses: heard, record: ACTIVE_RECORD }))).toEqual({
      changes: [{ kind: "set-addresses", addresses: { formerPeers: ["http://m2"] } }],
      restarts: true,
    });
  });

  it("goes on without a restart if it has certainly written since the order", () => {
    const review = reviewInCluster(OLD, { responses: heard, writes });
    expect(effectsOf(review)).toEqual({
      changes: [{ kind: "outlive", own: OLD, recovery: SUCCESSOR_RECOVERY_ID }],
      restarts: false,
    });
    expect(recordAfter(review, RUN)).toEqual({ ...RUN, lineage: OUTLIVING });
  });

  it.each([
    [true, "outlived", "cancelling"],
    [false, "leaderless", "held"],
  ] as const)("tells the successor whether it has a leader: %p", (hasLeader, state, split) => {
    expect(reviewInCluster(OUTLIVING, { responses: heard }, hasLeader)).toMatchObject({
      tells: { report: sideReport(state), urls: ["http://m2"] },
      otherCluster: { split },
    });
  });

  it("stops serving once the successor is in use, and no longer ranks above it", () => {
    const review = reviewInCluster(OUTLIVING, { responses: { ...heard, sideReports: [sideReport("used")] } });
    expect(effectsOf(review)).toEqual({
      changes: [{ kind: "fence", own: OUTLIVING, otherSide: FENCED.otherSide }],
      restarts: true,
    });
    expect(recordAfter(review, { ...RUN, lineage: OUTLIVING })).toEqual({
      ...RUN,
      lineage: OLD,
      splitBrain: FENCED,
    });
  });

  it("stops with a peer that is fenced, and stays so while the successor is silent", () => {
    const notices: Notice[] = [
      { sender: 2n, name: "m2", term: 1, leader: 1n, sideReport: sideReport("fenced") },
    ];
    expect(recordAfter(reviewInCluster(OLD, { responses: { notices } }), RUN).splitBrain.state).toBe("fenced");
    expect(reviewInCluster(OLD, { record: { ...RUN, splitBrain: FENCED } })).toMatchObject({
      otherCluster: { split: "held" },
      tells: { report: sideReport("fenced") },
    });
  });

  it("notes where the other side's revisions begin, which the report of a peer doesn't say", () => {
    const record = { ...RUN, splitBrain: { ...FENCED, otherSide: SUCCESSOR_RECOVERY_ID } };
    expect(recordAfter(reviewInCluster(OLD, { responses: heard, record }), record).splitBrain).toEqual(FENCED);
  });

  it("is fenced by a successor without a revision if it has a leader", () => {
    const serverInfos = [successorServerInfo({ ...NEW, ancestors: [{ clusterId: 8n, mark: 5 }] })];
    expect(recordAfter(reviewInCluster(OLD, { responses: { serverInfos } }), RUN).splitBrain.state).toBe("fenced");
    expect(effectsOf(reviewInCluster(OLD, { responses: { serverInfos } }, false))).toEqual({
      changes: [],
      restarts: true,
    });
  });
});
