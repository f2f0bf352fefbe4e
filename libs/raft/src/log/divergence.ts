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
  /** @param fromIndex The first entry that differs. `undefined`: only a later one is known to differ. */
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
 * @param isFirst All earlier entries are known to match.
 * @throws {DivergedError}
 */
export function assertNoConflict(log: RaftLog, entry: EntryId, isFirst = false): void {
  const { term, index } = entry;
  if (index <= log.commit && logLacksEntry(log, entry))
    throw new DivergedError(isFirst ? index : undefined, { term, index, commit: log.commit });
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
 * Holds a candidate back if it lacks an entry that a voter knows to be committed. Under Raft's rules such a
 * candidate could not win anyway. But after disks have gone back in time it may have the latest term, and all
 * voters would have to retire once it leads them.
 *
 * It is not held back for ever. If no other leader appears, the members that agree are no majority. A
 * retirement then tells the operator what is wrong, while a campaign that never ends would not.
 */
export class StaleCandidateGuard {
  /** The ticks since a voter first contradicted this member's log. */
  #ticks: number | undefined;

  constructor(private readonly delayTicksMax: number) {}

  /** Whether a pre-vote counts, if its sender knows `committed` to be committed. */
  permits(log: RaftLog, committed: EntryId | undefined): boolean {
    if (committed === undefined || !logLacksEntry(log, committed)) return true;
    this.#ticks ??= 0;
    return this.#ticks >= this.delayTicksMax;
  }

  tick(hasLeader: boolean): void {
    this.#ticks = hasLeader || this.#ticks === undefined ? undefined : this.#ticks + 1;
  }
}
