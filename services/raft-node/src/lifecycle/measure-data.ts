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
import { anchorChangedAt, readLogTimes, writtenBy, type LogTime } from "./log-times";

export const LOG_START = { term: 0, index: 0 };

/** Measures the data of a member that doesn't run, without changing them. */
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
 * Summarizes a copy's data for the lifecycle: its position, and when it last had a leader and a write.
 *
 * @param copy Read with `fork`, or else with {@link LOG_START}.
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
  // The timeline is saved only after some seconds. The anchor follows each write, but also changes at each
  // start and election.
  const isTimed = isCovered && writes !== "without-revision";
  const upperBound = isTimed ? latest : Math.max(latest, anchoredAt);
  // This member's clock may be behind the leader's.
  const boundFromStarts = Math.max(earliest, (lastWrite && writtenBy(logTimes, lastWrite)) ?? Infinity);
  const wroteAt = Math.min(upperBound, boundFromStarts);
  return {
    last,
    committed,
    revision: position.revision,
    fromRevision,
    isLearner,
    fork,
    lacksFork,
    // A state that names another cluster has nothing of its own cluster yet.
    isUnused: membership.isUnused === true || membership.clusterId !== identity.clusterId,
    lastSawLeaderAt: lastLeadershipTime(timeline, now),
    lastWriteAt: writes && wroteAt,
  };
}

/** Returns when the leader wrote the newest revision of a stopped member, as far as that member knows. */
export function readLastWriteTime(path: string, { identity, position }: MemberCopy): number | undefined {
  const { spans = [] } = readTimeline({ ...identity, dataDir: path }, position.revision);
  return newestWrite(spans, position.revision).latest;
}

/**
 * Reads the owner and the end of a stopped member's log. It opens only the log, because the state may be
 * corrupt and must stay as it is.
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

/** Returns a member's peer URLs in the member list of stopped data. Corruption is left to the start, which reports it. */
export async function readStoredPeerUrls(path: string, memberId: bigint): Promise<readonly string[]> {
  const stored = await readIdentityFromDatabases(path).catch(() => undefined);
  return stored?.members.find(({ id }) => id === memberId)?.peerUrls ?? [];
}

/**
 * Returns the voters that the data of a stopped member list. Corruption is left to the start, which reports
 * it.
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
 * Returns the last time at which the member knew a leader. Elections count as well as revisions, because the
 * times of revisions are saved only after some seconds, but an election is saved at once.
 */
function lastLeadershipTime({ events = [], spans = [] }: TimelineContents, now: number): number {
  const elections = events.filter((event) => event?.kind === "leader-elected").map(({ time }) => time);
  const times = [0, ...elections, ...spans.map(([, , , latest]) => latest)];
  // A time that has not come yet is from a leader whose clock was wrong.
  return maxOf(times.filter((time) => time <= now));
}
