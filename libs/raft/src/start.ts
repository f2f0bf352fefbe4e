import type { Configuration, Entry, EntryId, HardState, LogIndex } from "./types";

/**
 * The state that a member starts from, as its log store and its state machine kept it. All of it is durable.
 */
export interface RaftStart {
  readonly hardState: HardState;
  /** The membership at `applied`. */
  readonly configuration: Configuration;
  /** The last entry that was removed from the log; (0, 0) if none was. */
  readonly compacted: EntryId;
  readonly compactedChain: number;
  /** For each run of entries with equal terms after `compacted`, its first entry. Ascending. */
  readonly termRuns: readonly EntryId[];
  /**
   * The newest entries, without a gap up to the last. Empty only if the log is. An uncommitted entry that is
   * left out counts as a change of the voters, which may keep a member that is blocked at an entry from
   * campaigning.
   */
  readonly tail: readonly Entry[];
  /**
   * The applied index of the state machine; `apply` continues after it. If it is below `compacted`, the state
   * is corrupt: the entries in between are gone. The member then follows and votes, but neither campaigns nor
   * applies entries until a snapshot has replaced its state.
   */
  readonly applied: LogIndex;
  /**
   * The newest entry that this member held and has lost. The member then starts in repair mode (see
   * `RepairMode`). Only in this case may `applied` and the commit index be after the end of the log, and
   * `applied` must not be after this entry.
   */
  readonly repairUntil?: EntryId | undefined;
}
