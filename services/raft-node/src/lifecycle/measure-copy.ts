import { join } from "node:path";
import { maxOf } from "@quorate/base";
import type { MeasuredCopy, Voter, Answers } from "@quorate/lifecycle";
import { SCRATCH, LOG_DIRECTORY } from "@quorate/member-folder";
import { hasVote, roleIn } from "@quorate/quorum";
import { changeMembership } from "@quorate/state-machine";
import type { LogStart } from "@quorate/storage";
import { RocksLogStorage } from "@quorate/storage-rocksdb";
import { decodeMembershipEntry } from "@quorate/wire";
import { endOf } from "../log/log-end";
import { openMemberCopy } from "../startup/restore/member-copy";
import { lookAtState, storedIdentityOf } from "../startup/stored-identity";
import { readTimeline } from "../timeline/timeline-file";
import type { TimelineContents } from "../timeline/timeline-store";

/** Measures the data of a member that doesn't run, without changing them. */
export async function measureCopy(
  path: string,
  fromIndex: number | undefined,
): Promise<MeasuredCopy | "unreadable"> {
  try {
    await using copy = await openMemberCopy(path, join(path, SCRATCH), fromIndex);
    const committed = { term: copy.committed.term, index: copy.committed.index };
    const { last, position, fromRevision, identity, isLearner } = copy;
    const ledAt = lastLeadership(readTimeline({ ...identity, dataDir: path }, position.revision));
    return { last, committed, revision: position.revision, fromRevision, ledAt, isLearner };
  } catch {
    return "unreadable";
  }
}

export async function readLogEnd(path: string): Promise<Answers["log"]> {
  try {
    await using log = await RocksLogStorage.open({ directory: join(path, LOG_DIRECTORY) });
    const { term, index } = endOf(log.start).at;
    const isRemoved = await isRemovedByLog(path, log.start);
    const { memberId, clusterId, clusterName: cluster } = log.start.identity;
    return { memberId, cluster, clusterId, last: { term, index }, readAt: Date.now(), isRemoved };
  } catch {
    return "unreadable";
  }
}

async function isRemovedByLog(
  path: string,
  { tail, hardState, compacted, identity }: LogStart,
): Promise<boolean> {
  const changes = tail.filter(({ type }) => type === "configuration");
  // A large state takes long to open.
  if (changes.every(({ index }) => index <= hardState.commit)) return false;
  const state = await lookAtState(path, compacted.index);
  let { membership } = state;
  for (const { data } of changes.filter(({ index }) => index > state.position.index)) {
    const result = changeMembership(membership, decodeMembershipEntry(data));
    if (result.ok) membership = result.membership;
  }
  return membership.removed.includes(identity.memberId);
}

/** Returns the voters that the data of a stopped member list. Damage is left to the start, which reports it. */
export async function storedVoters(path: string): Promise<Voter[]> {
  try {
    const { members, configuration } = await storedIdentityOf(path);
    return members
      .filter(({ id }) => hasVote({ role: roleIn(configuration, id) }))
      .map(({ name, peerUrls }) => ({ name, peerUrls }));
  } catch {
    return [];
  }
}

/** The times of revisions are saved only after some seconds, but an election is saved at once. */
function lastLeadership({ events = [], spans = [] }: TimelineContents): number {
  const elections = events.filter((event) => event?.kind === "leader-elected").map(({ time }) => time);
  const times = [0, ...elections, ...spans.map(([, , , latest]) => latest)];
  // A time that has not come yet is from a leader whose clock was wrong.
  const now = Date.now();
  return maxOf(times.filter((time) => time <= now));
}
