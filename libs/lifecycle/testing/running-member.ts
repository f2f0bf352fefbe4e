import type { Flags, PeerLeaderNotice, ReviewInput } from "../src/inputs";
import { ACTIVE_RECORD, applyChange, type Addresses, type MemberRecord } from "../src/record";
import { review, type Review } from "../src/running";
import { FLAGS } from "./starting-member";

export const OWN_LINEAGE = { clusterId: 9n, ancestors: [] };
export const NO_EFFECT = { changes: [], restarts: false };
const LONG_MS = 60_000;

/** Returns the review input of m1. A cluster with an odd id has the brokers of a forced or recovered one. */
export function createReviewInput(
  overrides: Partial<ReviewInput>,
  initialMemberCount = 3,
  hasLeader = true,
): ReviewInput {
  const flags: Flags = {
    ...FLAGS,
    initialMembers: Array.from({ length: initialMemberCount }, (_, index) => ({
      id: BigInt(index + 1),
      name: `m${index + 1}`,
    })),
    peerUrls: ["http://new1"],
    brokerClusterName: (cluster, id) => (id % 2n === 1n ? `${cluster}~${id}` : cluster),
  };
  const { clusterId } = overrides.lineage ?? OWN_LINEAGE;
  const own = { clusterId, revision: 5, lastIndex: 9, appliedIndex: 9, hasLeader };
  return {
    flags,
    ownStatus: own,
    record: ACTIVE_RECORD,
    cluster: "c",
    lineage: OWN_LINEAGE,
    memberId: 1n,
    members: [],
    responses: {},
    otherBrokersSeenMs: LONG_MS,
    writes: { writtenAfter: 0, isUnused: false, lacksEntry: () => false },
    ...overrides,
  };
}

export function runReview(...args: Parameters<typeof createReviewInput>): Review {
  return review(createReviewInput(...args));
}

export function activeRecordWith(addresses: Addresses): MemberRecord {
  return { ...ACTIVE_RECORD, addresses };
}

export function noticeOfM2(overrides: Partial<PeerLeaderNotice>): PeerLeaderNotice {
  return { sender: 2n, name: "m2", term: 1, leader: undefined, ...overrides };
}

/** Returns what a review makes the member do, without what it only reports. */
export function effectsOf({ changes = [], restarts = false, refusal }: Review): Review {
  return { changes, restarts, refusal };
}

export function recordAfter({ changes = [] }: Review, record: MemberRecord): MemberRecord {
  return changes.reduce(applyChange, record);
}
