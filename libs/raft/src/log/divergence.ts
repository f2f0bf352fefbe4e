import { InvariantError } from "@quorate/base";
import type { EntryId, LogIndex } from "../types";
import type { RaftLog } from "./raft-log";

/**
 * The leader lacks entries that this member knows to be committed. Raft rules this out as long as no disk forgets what it has synced. A
 * disk that went back in time can cause it, and then this member may have the only copy of acknowledged writes.
 */
export class DivergedError extends InvariantError {
  /** @param fromIndex The first entry that differs. `undefined`: only a later one is known to differ. */
  constructor(
    readonly fromIndex: LogIndex | undefined,
    facts: Readonly<Record<string, unknown>>,
  ) {
    super("log matching: every leader holds all committed entries", facts);
  }
}

/**
 * Checks an entry of the leader against the committed part of the log.
 *
 * @param isFirst All earlier entries are known to match.
 * @throws {DivergedError}
 */
export function expectNoConflict(log: RaftLog, entry: EntryId, isFirst = false): void {
  const { term, index } = entry;
  if (index <= log.commit && lacks(log, entry))
    throw new DivergedError(isFirst ? index : undefined, { term, index, commit: log.commit });
}

/** Whether the log certainly lacks an entry. The terms of compacted entries are gone, but none was above that of the last one. */
export function lacks(log: RaftLog, entry: EntryId): boolean {
  return entry.index < log.compacted.index ? entry.term > log.compacted.term : !log.contains(entry);
}
