import { join } from "node:path";
import { maxOf } from "@quorate/base";
import type { OwnData, Voter, QueryResponses, HostQuery } from "@quorate/lifecycle";
import { SCRATCH_DIRECTORY, LOG_DIRECTORY } from "@quorate/member-directory";
import { hasVote, roleIn } from "@quorate/quorum";
import type { LogStart } from "@quorate/storage";
import { RocksLogStorage } from "@quorate/storage-rocksdb";
import { lastLogPosition } from "../log/log-end";
import { openMemberCopy, type CopyContents, type MemberCopy } from "../startup/restore/member-copy";
import { readIdentityFromDatabases } from "../startup/stored-identity";
import { newestWrite } from "../timeline/revision-spans";
import { readTimeline } from "../timeline/timeline-file";
import type { TimelineContents } from "../timeline/timeline-store";
import { anchorChangedAt, readLogTimes, findWriteTimeBound, type LogTime } from "./log-times";

/** The position before the first entry of a Raft log. */
export const LOG_START = { term: 0, index: 0 };

/** Reads and summarizes the data of a stopped member, without changing the data. */
export async function measureOwnData(
  path: string,
  { fromIndex, fork }: Pick<Extract<HostQuery, { about: "ownData" }>, "fromIndex" | "fork">,
): Promise<OwnData | "unreadable"> {
  try {
    await using copy = await openMemberCopy(path, join(path, SCRATCH_DIRECTORY), {
      fromIndex,
      fork: fork ?? LOG_START,
    });
    const timeline = readTimeline({ ...copy.identity, dataDir: path }, copy.position.revision);
    const logTimes = readLogTimes(path, copy.identity.directoryId);
    return summarizeOwnData(copy, fork, timeline, {
      anchoredAt: (await anchorChangedAt(path)) ?? 0,
      logTimes,
    });
  } catch {
    return "unreadable";
  }
}

/**
 * Summarizes a member's stored data for the startup decision: the position of the data, and when the member
 * last had a leader and a write.
 *
 * @param copy The member's data. They must have been read with `fork` (the entry after which two clusters'
 *   logs diverge), or with {@link LOG_START} if there is no fork.
 */
export function summarizeOwnData(
  copy: CopyContents,
  fork: OwnData["fork"],
  timeline: TimelineContents,
  { anchoredAt, logTimes }: { readonly anchoredAt: number; readonly logTimes: readonly LogTime[] },
  now = Date.now(),
): OwnData {
  const committed = { term: copy.committed.term, index: copy.committed.index };
  const { last, position, fromRevision, identity, isLearner, membership } = copy;
  const { lacksFork, writes, lastWrite } = copy.sinceFork!;
  const { earliest, latest = 0, isCovered } = newestWrite(timeline.spans ?? [], position.revision);
  // Estimate an upper bound for the time of the last write. The timeline file may lack that write, because it
  // is saved only after some seconds. Then use the modification time of the anchor file (`anchoredAt`). That
  // time may be too late, because the file also changes at each start and election.
  const isLastWriteInTimeline = isCovered && writes !== "without-revision";
  const upperBound = isLastWriteInTimeline ? latest : Math.max(latest, anchoredAt);
  // The log ends that were recorded at each start can give a tighter bound. Don't go below the timeline's
  // earliest time for the write, because this member's clock may be behind the leader's.
  const boundFromRecordedLogEnds = Math.max(
    earliest,
    (lastWrite && findWriteTimeBound(logTimes, lastWrite)) ?? Infinity,
  );
  const estimatedLastWriteAt = Math.min(upperBound, boundFromRecordedLogEnds);
  return {
    last,
    committed,
    revision: position.revision,
    fromRevision,
    isLearner,
    fork,
    lacksFork,
    // If the applied state still names another cluster id, the member has applied no write of its own cluster
    // yet.
    isUnused: membership.isUnused === true || membership.clusterId !== identity.clusterId,
    lastSawLeaderAt: lastLeadershipTime(timeline, now),
    lastWriteAt: writes && estimatedLastWriteAt,
  };
}

/** Returns when the leader wrote the newest revision of a stopped member, as far as that member knows. */
export function readLastWriteTime(path: string, { identity, position }: MemberCopy): number | undefined {
  const { spans = [] } = readTimeline({ ...identity, dataDir: path }, position.revision);
  return newestWrite(spans, position.revision).latest;
}

/**
 * Reads the member and cluster that own a stopped member's log, and the log's last entry. Only the log is
 * opened, because the state may be corrupt and must stay as it is.
 */
export async function readLogEnd(path: string): Promise<QueryResponses["log"]> {
  try {
    await using log = await RocksLogStorage.open({ directory: join(path, LOG_DIRECTORY) });
    return toLogOwnerAndEnd(log.start);
  } catch {
    return "unreadable";
  }
}

export function toLogOwnerAndEnd(start: LogStart): Exclude<QueryResponses["log"], "unreadable"> {
  const { term, index } = lastLogPosition(start).at;
  const { memberId, clusterId, clusterName: cluster } = start.identity;
  return { memberId, cluster, clusterId, last: { term, index }, readAt: Date.now() };
}

/**
 * Returns a member's peer URLs from the member list in a stopped member's data. Corruption is ignored here,
 * because the later startup steps report it.
 */
export async function readStoredPeerUrls(path: string, memberId: bigint): Promise<readonly string[]> {
  const stored = await readIdentityFromDatabases(path).catch(() => undefined);
  return stored?.members.find(({ id }) => id === memberId)?.peerUrls ?? [];
}

/**
 * Returns the voters from the member list in a stopped member's data. Corruption is ignored here, because the
 * later startup steps report it.
 */
export async function readStoredVoters(path: string): Promise<Voter[]> {
  try {
    const { members, configuration } = await readIdentityFromDatabases(path);
    return members
      .filter(({ id }) => hasVote({ role: roleIn(configuration, id) }))
      .map(({ name, peerUrls }) => ({ name, peerUrls }));
  } catch {
    return [];
  }
}

/**
 * Returns the last time at which the member knew a leader, from the elections and revisions in its timeline.
 * Elections are included because they are saved at once, whereas the times of revisions are saved only after
 * some seconds.
 */
function lastLeadershipTime({ events = [], spans = [] }: TimelineContents, now: number): number {
  const electionTimes = events.filter((event) => event?.kind === "leader-elected").map(({ time }) => time);
  const times = [0, ...electionTimes, ...spans.map(([, , , latest]) => latest)];
  // Ignore times in the future: they come from a leader whose clock was wrong.
  return maxOf(times.filter((time) => time <= now));
}
