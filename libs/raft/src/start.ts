import type { Configuration, Entry, EntryId, HardState, LogIndex } from "./types";

/** The durable state that a member starts from, as loaded from its log store and its state machine. */
export interface RaftStart {
  readonly hardState: HardState;
  /** The membership at `applied`. */
  readonly configuration: Configuration;
  /** The last entry that was removed from the log; (0, 0) if none was. */
  readonly compacted: EntryId;
  /** The chain hash (the running hash over the log) at `compacted`. */
  readonly compactedChain: number;
  /** The first entry of each term after `compacted`, in ascending order. */
  readonly termRuns: readonly EntryId[];
  /**
   * The newest log entries, without a gap up to the last entry. The list is empty only if the log is empty.
   * The core can't know the type of an older entry, so it treats an uncommitted entry before this list as a
   * membership change. While applying is paused, that may keep the member from campaigning.
   */
  readonly tail: readonly Entry[];
  /**
   * The applied index of the state machine; `apply` continues after it. If it is below `compacted`, the state
   * is corrupt: the entries in between are gone. The member then follows and votes, but neither campaigns nor
   * applies entries until a snapshot has replaced its state.
   */
  readonly applied: LogIndex;
  /**
   * The newest entry that this member once held and has lost. If this is set, the member starts in repair
   * mode (see `RepairMode`). Only then may `applied` and the commit index lie beyond the end of the log.
   * `applied` must not lie beyond this entry.
   */
  readonly repairUntil?: EntryId | undefined;
}
