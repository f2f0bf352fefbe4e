import type { Configuration, Entry, EntryId, HardState, LogIndex, LogRestart, MemberId } from "@quorate/raft";

/** The owner of a data directory. Written when the member is created, and checked at each open. */
export interface LogIdentity {
  readonly clusterId: bigint;
  readonly clusterName: string;
  readonly memberId: MemberId;
  readonly memberName: string;
  /**
   * A random id that is generated when the data directory is created. It distinguishes a copied directory
   * from the original.
   */
  readonly directoryId: string;
  /** The former cluster, if this one was made from it by `--force-new-cluster`. */
  readonly refoundedFrom?: bigint;
}

/** The state that a member reads from its log at startup. */
export interface LogStart {
  readonly identity: LogIdentity;
  /** How often the member has started, including this start. The number is durable before `open` returns. */
  readonly incarnation: number;
  readonly hardState: HardState;
  /** The membership at `compacted`. */
  readonly configuration: Configuration;
  /** The last entry that compaction has removed; term 0 and index 0 if none was removed. */
  readonly compacted: EntryId;
  /** The log's chain hash (a running hash over all entries) at the entry `compacted`. */
  readonly compactedChain: number;
  /**
   * The term and index of the first entry of each term in the log, in ascending order. The term of every
   * entry follows from this list.
   */
  readonly termRuns: readonly EntryId[];
  /**
   * The newest entries up to `tailBytesMax`, and all uncommitted entries, without gaps. Their checksums were
   * verified.
   */
  readonly tail: readonly Entry[];
  /**
   * True if an anchor file (a record of term, vote and log end outside the database) was written for this
   * log. A missing anchor file then means corruption. Logs of the oldest versions have no anchor file.
   */
  readonly anchored: boolean;
}

/**
 * Changes to the log and the hard state that become durable together. The Raft core requests them with its
 * `persist` effect.
 */
export interface LogWrite {
  /** If set, the log begins anew after a snapshot. */
  readonly restart?: LogRestart | undefined;
  readonly truncateFrom: LogIndex | undefined;
  readonly entries: readonly Entry[];
  readonly hardState: HardState | undefined;
}

/** A position in the log. */
export interface LogPosition {
  /** The term and index of the entry at this position; both are 0 before the first entry. */
  readonly at: EntryId;
  /** The log's chain hash (a running hash over all entries) at this position. */
  readonly chain: number;
}

/** The present beginning and end of a log. */
export interface LogExtent {
  /** The last entry that compaction has removed. */
  readonly compacted: EntryId;
  /** The log's chain hash (a running hash over all entries) at the entry `compacted`. */
  readonly chain: number;
  readonly last: LogIndex;
}
/** The new beginning of the log after a compaction step: `at` is the last removed entry. */
export type LogCompacted = LogPosition;

/**
 * The Raft log and hard state of one member. It is synchronous and belongs to the log-writer thread.
 *
 * Every stored entry has its own crc32. A corrupt entry causes an error and is never returned.
 */
export interface LogStorage extends AsyncDisposable {
  /** The state that was read from the log when it was opened. */
  readonly start: LogStart;
  readonly extent: LogExtent;
  /** Approximate bytes on disk; 0 in memory. */
  sizeBytes(): number;
  /**
   * The position of the last durable entry.
   *
   * @throws {StorageCorruptionError} The entry is unreadable.
   */
  readonly last: LogPosition;
  /**
   * Durably records that this log has an anchor file (a record of term, vote and log end outside the
   * database). Call this after the anchor file was written.
   *
   * @throws {StorageWriteError}
   */
  markAnchored(): void;
  /**
   * Applies all `writes` in order as one atomic batch with one sync (group commit).
   *
   * @throws {StorageWriteError} The result is unknown: the process must exit, not retry.
   */
  append(writes: readonly LogWrite[]): void;
  /**
   * Does one step of the compaction up to `upTo`: removes at most `entriesMax` entries and stores the new
   * beginning of the log in the same synced batch. Repeat it until `upTo` is reached. Does nothing if the log
   * already begins later.
   *
   * @throws {StorageWriteError | StorageCorruptionError}
   */
  compact(upTo: LogIndex, configuration: Configuration, entriesMax: number): LogCompacted;
  /**
   * Reassigns the log to another cluster. The new identity and `write` are stored in one synced batch. The
   * log must be opened again afterwards.
   *
   * @throws {StorageWriteError}
   */
  changeCluster(identity: LogIdentity, write: LogWrite): void;
  /**
   * Consecutive entries from `from` to `to` (both included). Stops after `bytesMax` bytes of data, but
   * returns at least one entry. Empty if `from` was already removed.
   *
   * @throws {StorageCorruptionError} An entry is missing or corrupt.
   */
  read(from: LogIndex, to: LogIndex, bytesMax: number): Entry[];
}
