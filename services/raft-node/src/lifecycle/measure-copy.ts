import { join } from "node:path";
import { maxOf } from "@quorate/base";
import type { MeasuredCopy, Voter, Answers } from "@quorate/lifecycle";
import { SCRATCH, LOG_DIRECTORY } from "@quorate/member-folder";
import { hasVote, roleIn } from "@quorate/quorum";
import { RocksLogStorage } from "@quorate/storage-rocksdb";
import { endOf } from "../log/log-end";
import { openMemberCopy } from "../startup/restore/member-copy";
import { storedIdentityOf } from "../startup/stored-identity";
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
    return { clusterId: log.start.identity.clusterId, last: { term, index }, readAt: Date.now() };
  } catch {
    return "unreadable";
  }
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
