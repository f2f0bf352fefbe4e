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

/** The data that a starting member has read from its log, its anchor file and its applied state. */
export interface StoredState {
  /** The contents of the log when it was opened. */
  readonly start: LogStart;
  readonly anchor: AnchorLookup;
  /** The position of the applied state. */
  readonly position: AppliedPosition;
  readonly membership: Membership;
}

export interface StartDecision {
  /**
   * The number of this start. It is higher than any incarnation that other members have seen from this
   * member, even if the log has lost its newest writes.
   */
  readonly incarnation: number;
  /** The newest known term and vote. */
  readonly hardState: HardState;
  /**
   * The newest entry that the log has lost, and must get back from the leader. `undefined` if the log has
   * lost nothing.
   */
  readonly repairTarget: InitialAnchor["repairTarget"];
}

/**
 * Compares the log with the applied state and with the anchor file, which separately records the term, the
 * vote and the end of the log. Decides how the member may start: normally, in repair mode, or not at all.
 *
 * Log entries are compared by term first, because a newer leader may have replaced the end of the log with
 * fewer entries.
 *
 * @param dataDir The data directory, for error texts.
 * @throws {StorageIdentityError} The anchor belongs to another member.
 * @throws {StorageCorruptionError} The data can't be trusted, or no other member has the lost entries. The
 *   text tells the operator what to do.
 */
export function decideStart(dataDir: string, stored: StoredState): StartDecision {
  const { start, anchor, position, membership } = stored;
  const { record: anchorRecord } = anchor;
  if (anchorRecord === undefined && start.anchored) throw missingAnchorError(dataDir, anchor.corruptSlots);
  if (anchorRecord !== undefined) expectSameMember(dataDir, start, anchorRecord);
  if (anchorRecord !== undefined) expectSameHistory(dataDir, start, anchorRecord, anchor.inLog);

  const hardState = newerHardState(dataDir, start.hardState, anchorRecord);
  const repairTarget = findLostEntry(start, anchorRecord, position);
  const configuration = membership.isBootstrapped ? membership.configuration : start.configuration;
  if (isOnlyVoter(configuration, start.identity.memberId)) {
    if (repairTarget !== undefined) throw lostEntriesError(dataDir, start, repairTarget.at);
    if (position.index < start.compacted.index) throw lostStateError(dataDir, start, position);
  }
  return {
    incarnation: Math.max(start.incarnation, (anchorRecord?.incarnation ?? 0) + 1),
    hardState,
    repairTarget,
  };
}

/** Returns the newest entry that must have been in the log, if the log ends before it. */
function findLostEntry(
  start: LogStart,
  anchorRecord: AnchorRecord | undefined,
  position: AppliedPosition,
): InitialAnchor["repairTarget"] {
  const { at: lastEntry } = lastLogPosition(start);
  const onceWrittenEntries: NonNullable<InitialAnchor["repairTarget"]>[] = [];
  if (anchorRecord !== undefined) {
    onceWrittenEntries.push({ at: anchorRecord.last, chain: anchorRecord.chain });
    // The anchor file has a later term than the log. So the log has lost the write that stored this term, and
    // all later writes. Any entries among those belong to this term.
    if (anchorRecord.term > start.hardState.term)
      onceWrittenEntries.push({ at: { term: anchorRecord.term, index: 0 as LogIndex }, chain: undefined });
  }
  const lastAppliedEntry = { term: position.term, index: position.index } as EntryId;
  if (logLacksEntry(start, lastAppliedEntry))
    onceWrittenEntries.push({ at: repairTargetFor(lastAppliedEntry, lastEntry), chain: undefined });
  return onceWrittenEntries
    .filter(({ at }) => !isAtLeastAsUpToDate(lastEntry, at))
    .reduce<InitialAnchor["repairTarget"]>(
      (furthest, entry) =>
        furthest === undefined || !isAtLeastAsUpToDate(furthest.at, entry.at) ? entry : furthest,
      undefined,
    );
}

/**
 * Whether the log lacks the given applied entry. That entry was committed, so only data loss can explain its
 * absence.
 */
function logLacksEntry(start: LogStart, { term, index }: EntryId): boolean {
  const { compacted, termRuns } = start;
  if (index < compacted.index) return false; // the entry was compacted, so only the state is behind
  const firstEntryOfTerm = termRuns.findLast((first) => first.index <= index) ?? compacted;
  return index > lastLogPosition(start).at.index || firstEntryOfTerm.term !== term;
}

/**
 * Returns the entry that the log must reach before it holds the applied entry again. Usually that is
 * `applied` itself.
 *
 * There is one exception. The lost write may have overwritten the end of the log. The overwritten entries are
 * then back, and may look newer than `applied`. The leader that overwrote them had a later term than all of
 * them, and committed `applied` in that term. So the log must reach a later term than its present last entry.
 */
function repairTargetFor(applied: EntryId, lastLogEntry: EntryId): EntryId {
  return isAtLeastAsUpToDate(lastLogEntry, applied)
    ? ({ term: lastLogEntry.term + 1, index: 0 } as EntryId)
    : applied;
}

function newerHardState(
  dataDir: string,
  logHardState: HardState,
  anchorRecord: AnchorRecord | undefined,
): HardState {
  if (anchorRecord === undefined || anchorRecord.term < logHardState.term) return logHardState;
  if (anchorRecord.term > logHardState.term)
    return { term: anchorRecord.term, vote: anchorRecord.vote, commit: logHardState.commit };
  if (
    anchorRecord.vote !== undefined &&
    logHardState.vote !== undefined &&
    anchorRecord.vote !== logHardState.vote
  ) {
    throw corruptionError(
      dataDir,
      `its log and its anchor hold different votes for term ${logHardState.term}: ${hexId(logHardState.vote)} and ${hexId(anchorRecord.vote)}`,
    );
  }
  return { ...logHardState, vote: logHardState.vote ?? anchorRecord.vote };
}

function expectSameMember(dataDir: string, { identity }: LogStart, anchorRecord: AnchorRecord): void {
  if (anchorRecord.clusterId === identity.clusterId && anchorRecord.memberId === identity.memberId) return;
  throw new StorageIdentityError(
    `Cannot start from ${dataDir}: its log belongs to member ${hexId(identity.memberId)} of cluster ` +
      `${hexId(identity.clusterId)}, and its anchor to member ${hexId(anchorRecord.memberId)} of cluster ${hexId(anchorRecord.clusterId)}. ` +
      "The directory holds files of two members: restore the files that belong together",
  );
}

/**
 * Checks that the log and the anchor file describe the same history. Two differences can be repaired: a log
 * that is merely too short, and a log that has lost the write that replaced its last entries. In the second
 * case the log ends in an older term than the anchor file's entry. Any other difference is fatal.
 */
function expectSameHistory(
  dataDir: string,
  start: LogStart,
  { last, chain }: AnchorRecord,
  anchoredEntryInLog: LogPosition | undefined,
): void {
  if (anchoredEntryInLog === undefined || chain === undefined) return;
  const isReplacedByLaterTerm =
    anchoredEntryInLog.at.term !== last.term && lastLogPosition(start).at.term > last.term;
  const hasLostReplacement =
    anchoredEntryInLog.at.term !== last.term && lastLogPosition(start).at.term < last.term;
  const isSame = anchoredEntryInLog.at.term === last.term && chain === anchoredEntryInLog.chain;
  if (isSame || isReplacedByLaterTerm || hasLostReplacement) return;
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

function lostEntriesError(dataDir: string, start: LogStart, lostEntry: EntryId): StorageCorruptionError {
  const { at } = lastLogPosition(start);
  return new OnlyCopyError(
    `Cannot start from ${dataDir}: the log lost entries that were acknowledged. It ends at ${at.index} of term ${at.term}, and ` +
      `once held ${lostEntry.index} of term ${lostEntry.term}. This member is the only one of its cluster, so no other member has these entries. ` +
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
