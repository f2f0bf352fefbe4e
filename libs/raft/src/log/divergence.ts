/**
 * Detects a leader whose log contradicts entries that this member knows to be committed.
 *
 * Raft rules this out, but only as long as no disk forgets what it has synced. Suppose that A and B hold
 * entry 7, so it is committed. Then somebody restores an older image of B's disk. B has forgotten the entry,
 * and helps to elect C, which never had it. C writes another entry 7 and sends it to A.
 *
 * Raft's usual remedy to a conflict is that the follower cuts its log and takes the leader's entries. Here
 * that would destroy the only copy of an acknowledged write, and A may have applied the old entry already. So
 * a follower checks each append against the committed part of its log, and throws a {@link DivergedError} at
 * a conflict. The error has its own class so that the raft-node can tell it from a bug: the member then
 * retires its data, and keeps them for the operator.
 *
 * That is the last resort. It is better if C is not elected at all, so {@link StaleCandidateGuard} gives the
 * other members time to elect one of themselves.
 *
 * The check is incomplete for compacted entries, whose terms are gone. A conflict that it misses is left to
 * the comparison of hashes between members.
 */
import { InvariantError } from "@quorate/base";
import type { EntryId, LogIndex } from "../types";
import type { RaftLog } from "./raft-log";

/**
 * The leader lacks entries that this member knows to be committed. This member may have the only copy of
 * acknowledged writes.
 */
export class DivergedError extends InvariantError {
  /**
   * @param fromIndex The index of the first entry that differs from the leader's. `undefined` if a conflict
   *   was found but its start is unknown.
   */
  constructor(
    readonly fromIndex: LogIndex | undefined,
    details: Readonly<Record<string, unknown>>,
  ) {
    super("log matching: every leader holds all committed entries", details);
  }
}

/**
 * Checks an entry of the leader against the committed part of the log.
 *
 * @param earlierEntriesMatch True if all earlier entries are known to match.
 * @throws {DivergedError}
 */
export function assertNoConflict(log: RaftLog, entry: EntryId, earlierEntriesMatch = false): void {
  const { term, index } = entry;
  if (index <= log.commit && logLacksEntry(log, entry))
    throw new DivergedError(earlierEntriesMatch ? index : undefined, { term, index, commit: log.commit });
}

/**
 * Whether the log certainly lacks an entry. The terms of compacted entries are gone, but terms never fall
 * within a log. So an entry at a compacted index is certainly missing if its term is above that of the last
 * compacted entry.
 */
export function logLacksEntry(log: Pick<RaftLog, "compacted" | "contains">, entry: EntryId): boolean {
  return entry.index < log.compacted.index ? entry.term > log.compacted.term : !log.contains(entry);
}

/**
 * Delays a candidate whose log lacks an entry that a voter knows to be committed. Under Raft's rules such a
 * candidate could not win anyway. But after disks were restored to an older state, the candidate may have the
 * latest term. If it won, all voters would have to retire their data (set it aside as diverged).
 *
 * The delay is limited. If no other leader appears, the members with the entry are not a majority. Retiring
 * then tells the operator what is wrong, while an endless campaign would not.
 */
export class StaleCandidateGuard {
  /** The ticks since a voter first reported a committed entry that this member's log lacks. */
  #ticksSinceConflict: number | undefined;

  constructor(private readonly delayTicksMax: number) {}

  /**
   * Whether this candidate may count a pre-vote. `committed` is an entry that the voter knows to be
   * committed.
   */
  permits(log: RaftLog, committed: EntryId | undefined): boolean {
    if (committed === undefined || !logLacksEntry(log, committed)) return true;
    this.#ticksSinceConflict ??= 0;
    return this.#ticksSinceConflict >= this.delayTicksMax;
  }

  tick(hasLeader: boolean): void {
    this.#ticksSinceConflict =
      hasLeader || this.#ticksSinceConflict === undefined ? undefined : this.#ticksSinceConflict + 1;
  }
}
