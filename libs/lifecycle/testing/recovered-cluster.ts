// The cluster 8 and the clusters that have replaced it: 9 by `quorate recover`, and 0x19 by a failover that
// has recorded no revision.
import type { Ancestor, Lineage } from "@quorate/lineage";
import type { PeerServerInfo, ReviewInput, SideReport } from "../src/inputs";
import type { Side } from "../src/record";
import type { Review } from "../src/running";
import { runReview } from "./running-member";
import { FORK, serverInfo, REPLACED_AT, USED_RECORD } from "./starting-member";

export const OLD_LINEAGE: Lineage = { clusterId: 8n, mark: 5, ancestors: [] };
export const REPLACED_ANCESTOR: Ancestor = {
  clusterId: 8n,
  mark: 5,
  fork: FORK,
  replacedAt: REPLACED_AT,
  isInPlace: true,
  nextRevision: 1000,
};
export const NEW_LINEAGE: Lineage = { clusterId: 9n, ancestors: [REPLACED_ANCESTOR] };
export const SUCCESSOR_RECOVERY_ID = { clusterId: 9n, orderedAt: REPLACED_AT };
export const OUTLIVING_LINEAGE = { ...OLD_LINEAGE, outlived: [SUCCESSOR_RECOVERY_ID] };
export const FENCED: Side = {
  state: "fenced",
  clusterId: 8n,
  otherSide: { ...SUCCESSOR_RECOVERY_ID, nextRevision: 1000 },
};
export const SERVING: Side = { state: "serving", clusterId: 9n, otherSide: { clusterId: 8n, orderedAt: 0 } };

export const FAILED_OVER: Ancestor = {
  clusterId: 8n,
  mark: 5,
  fork: FORK,
  replacedAt: REPLACED_AT,
  isFailover: true,
};
export const AFTER_FAILOVER = { clusterId: 0x19n, ancestors: [FAILED_OVER] };
export const FOLLOWER_INTENT = { lineage: AFTER_FAILOVER, isSource: false };
export const REQUEST = {
  clusterId: 0x19n,
  source: OLD_LINEAGE,
  fork: FORK,
  others: [],
  confirmedAt: REPLACED_AT,
  revision: 1000,
};

export function successorServerInfo({ ancestors }: Lineage): PeerServerInfo {
  return serverInfo("m2", { brokerCluster: "c~9", ancestors });
}

/** Returns a side report. "used" comes from the successor, and the other states from the predecessor. */
export function sideReport(state: SideReport["state"]): SideReport {
  return state === "used"
    ? { state, from: 9n, about: 8n, orderedAt: 0 }
    : { state, from: 8n, about: 9n, orderedAt: REPLACED_AT };
}

/** Reviews a member of one side, which has only just met the other. */
export function reviewInCluster(lineage: Lineage, overrides: Partial<ReviewInput>, hasLeader = true): Review {
  return runReview({ lineage, record: USED_RECORD, otherBrokersSeenMs: 0, ...overrides }, 1, hasLeader);
}
