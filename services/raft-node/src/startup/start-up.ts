import { hexId } from "@quorate/base";
import {
  isAtLeastAsUpToDate,
  type Configuration,
  type EntryId,
  type HardState,
  type LogIndex,
  type MemberId,
} from "@quorate/raft";
import type { AppliedPosition, Membership } from "@quorate/state-machine";
import {
  StorageCorruptionError,
  StorageIdentityError,
  type AnchorRecord,
  type LogPosition,
  type LogStart,
} from "@quorate/storage";
import type { InitialAnchor } from "../messages/log-writer-messages";
import { type AnchorLookup, lastLogPosition } from "../log/log-end";
import { OnlyCopyError } from "../disk/corruption";

/** What a start has read from the log, the anchor and the applied state. */
export interface StoredState {
  readonly start: LogStart;
  readonly anchor: AnchorLookup;
  /** The position of the applied state. */
  readonly position: AppliedPosition;
  readonly membership: Membership;
}

export interface StartDecision {
  /**
   * Higher than any number that other members have seen of this one, even if its log has lost the newest
   * writes.
   */
  readonly incarnation: number;
  /** The newest known term and vote. */
  readonly hardState: HardState;
  /** The newest entry that the log has lost. `undefined`: none. */
  readonly repairTarget: InitialAnchor["repairTarget"];
}

/**
 * Compares a log with its anchor and its applied state. Decides how the member may start: normally, in repair
 * mode, or not at all.
 *
 * Log entries are compared by term first, because a newer leader may have replaced the end of the log by
 * fewer entries.
 *
 * @param dataDir The data directory, for error texts.
 * @throws {StorageIdentityError} The anchor belongs to another member.
 * @throws {StorageCorruptionError} The data can't be trusted, or no other member has the lost entries. The
 *   text tells the operator what to do.
 */
export function decideStart(dataDir: string, stored: StoredState): StartDecision {
  const { start, anchor, position, membership } = stored;
  const { record } = anchor;
  if (record === undefined && start.anchored) throw missingAnchorError(dataDir, anchor.corruptSlots);
  if (record !== undefined) expectSameMember(dataDir, start, record);
  if (record !== undefined) expectSameHistory(dataDir, start, record, anchor.inLog);

  const hardState = newerHardState(dataDir, start.hardState, record);
  const repairTarget = findLostEntry(start, record, position);
  const voters = membership.isBootstrapped ? membership.configuration : start.configuration;
  if (isOnlyVoter(voters, start.identity.memberId)) {
    if (repairTarget !== undefined) throw lostEntriesError(dataDir, start, repairTarget.at);
    if (position.index < start.compacted.index) throw lostStateError(dataDir, start, position);
  }
  return {
    incarnation: Math.max(start.incarnation, (record?.incarnation ?? 0) + 1),
    hardState,
    repairTarget,
  };
}

/** Returns the newest entry that must have been in the log, if the log ends before it. */
function findLostEntry(
  start: LogStart,
  record: AnchorRecord | undefined,
  position: AppliedPosition,
): InitialAnchor["repairTarget"] {
  const { at: last } = lastLogPosition(start);
  const knownEntries: NonNullable<InitialAnchor["repairTarget"]>[] = [];
  if (record !== undefined) {
    knownEntries.push({ at: record.last, chain: record.chain });
    // The write that stored this term is lost, and so is everything after it. That can only be entries of
    // this term.
    if (record.term > start.hardState.term)
      knownEntries.push({ at: { term: record.term, index: 0 as LogIndex }, chain: undefined });
  }
  const applied = { term: position.term, index: position.index } as EntryId;
  if (lacks(start, applied)) knownEntries.push({ at: repairTargetFor(applied, last), chain: undefined });
  return knownEntries
    .filter(({ at }) => !isAtLeastAsUpToDate(last, at))
    .reduce<InitialAnchor["repairTarget"]>(
      (furthest, entry) =>
        furthest === undefined || !isAtLeastAsUpToDate(furthest.at, entry.at) ? entry : furthest,
      undefined,
    );
}

/** Whether `applied` is missing in the log. It was committed, so only a loss explains that. */
function lacks(start: LogStart, { term, index }: EntryId): boolean {
  const { compacted, termRuns } = start;
  if (index < compacted.index) return false; // the state lags behind the log
  const run = termRuns.findLast((first) => first.index <= index) ?? compacted;
  return index > lastLogPosition(start).at.index || run.term !== term;
}

/**
 * Returns the entry that the log must reach to hold `applied` again. Usually this is `applied` itself. But if
 * the lost write had replaced the end of the log, the old entries are back, and may look newer than
 * `applied`. The leader that replaced them had a later term than all of them, and committed `applied` with an
 * entry of that term. So the log must reach a later term.
 */
function repairTargetFor(applied: EntryId, last: EntryId): EntryId {
  return isAtLeastAsUpToDate(last, applied) ? ({ term: last.term + 1, index: 0 } as EntryId) : applied;
}

function newerHardState(dataDir: string, log: HardState, record: AnchorRecord | undefined): HardState {
  if (record === undefined || record.term < log.term) return log;
  if (record.term > log.term) return { term: record.term, vote: record.vote, commit: log.commit };
  if (record.vote !== undefined && log.vote !== undefined && record.vote !== log.vote) {
    throw corruptionError(
      dataDir,
      `its log and its anchor hold different votes for term ${log.term}: ${hexId(log.vote)} and ${hexId(record.vote)}`,
    );
  }
  return { ...log, vote: log.vote ?? record.vote };
}

function expectSameMember(dataDir: string, { identity }: LogStart, record: AnchorRecord): void {
  if (record.clusterId === identity.clusterId && record.memberId === identity.memberId) return;
  throw new StorageIdentityError(
    `Cannot start from ${dataDir}: its log belongs to member ${hexId(identity.memberId)} of cluster ` +
      `${hexId(identity.clusterId)}, and its anchor to member ${hexId(record.memberId)} of cluster ${hexId(record.clusterId)}. ` +
      "The directory holds files of two members: restore the files that belong together",
  );
}

/**
 * Checks that log and anchor tell the same history. A log that is only too short can be repaired. So can a
 * log that has lost the replacement of its last entries: it then ends in an older term than the anchor's
 * entry. Any other difference can't be repaired.
 */
function expectSameHistory(
  dataDir: string,
  start: LogStart,
  { last, chain }: AnchorRecord,
  inLog: LogPosition | undefined,
): void {
  if (inLog === undefined || chain === undefined) return;
  const isReplaced = inLog.at.term !== last.term && lastLogPosition(start).at.term > last.term;
  const isRolledBack = inLog.at.term !== last.term && lastLogPosition(start).at.term < last.term;
  const isSame = inLog.at.term === last.term && chain === inLog.chain;
  if (isSame || isReplaced || isRolledBack) return;
  throw corruptionError(dataDir, `entry ${last.index} of its log differs from the one that the anchor names`);
}

function isOnlyVoter({ incoming, outgoing }: Configuration, member: MemberId): boolean {
  return incoming.length > 0 && [...incoming, ...outgoing].every((voter) => voter === member);
}

function missingAnchorError(dataDir: string, corruptSlots: number): StorageCorruptionError {
  const problem = corruptSlots > 0 ? "is corrupt in both of its copies" : "is missing";
  return corruptionError(
    dataDir,
    `the file "anchor" ${problem}, and with it the last term and vote of this member`,
  );
}

function lostEntriesError(dataDir: string, start: LogStart, lost: EntryId): StorageCorruptionError {
  const { at } = lastLogPosition(start);
  return new OnlyCopyError(
    `Cannot start from ${dataDir}: the log lost entries that were acknowledged. It ends at ${at.index} of term ${at.term}, and ` +
      `once held ${lost.index} of term ${lost.term}. This member is the only one of its cluster, so no other member has these entries. ` +
      "Restore the directory from a copy, or found a new cluster from a backup",
  );
}

function lostStateError(
  dataDir: string,
  start: LogStart,
  { index }: AppliedPosition,
): StorageCorruptionError {
  return new OnlyCopyError(
    `Cannot start from ${dataDir}: the state is lost or corrupt. It goes up to ${index}, and the log begins after ` +
      `${start.compacted.index}. This member is the only one of its cluster, so no other member can send a snapshot. ` +
      "Restore the directory from a copy, or found a new cluster from a backup",
  );
}

function corruptionError(dataDir: string, problem: string): StorageCorruptionError {
  return new StorageCorruptionError(
    `Cannot trust the data in ${dataDir}: ${problem}. This member must not vote or answer with them. If the cluster serves without this member, remove it ` +
      "and add a new one with another directory, as --auto-heal does by itself. Keep this one until then: it may hold writes that no other member has",
  );
}
