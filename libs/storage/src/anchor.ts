import type { EntryId, MemberId, Term } from "@quorate/raft";

/** The content of the anchor file: a member's term, vote and end of log, on which other members may rely. */
export interface AnchorRecord {
  readonly clusterId: bigint;
  readonly memberId: MemberId;
  /**
   * How often the member has started. Other members have seen this number, so the member must not reuse it,
   * even if the log's database has lost it.
   */
  readonly incarnation: number;
  readonly term: Term;
  readonly vote: MemberId | undefined;
  /** The entry up to which the log is known to have been durable. */
  readonly last: EntryId;
  /**
   * The log's chain hash (a running hash over all entries) at the entry `last`. It is `undefined` if `last`
   * was taken from the applied state rather than from the log.
   */
  readonly chain: number | undefined;
}

/**
 * The anchor file: a record of a member's term, vote and end of log, stored outside the log's database. If
 * the write-ahead log is truncated or has a flipped bit, RocksDB opens the database without an error and
 * without the last entries. Only a file outside the database can reveal that loss.
 *
 * The anchor file records only what was already durable. So an intact log is never behind the anchor file:
 * the log's term is the same or later, and the log is at least as long.
 */
export interface Anchor extends Disposable {
  /** The newest readable record when the anchor file was opened; `undefined` if there was none. */
  readonly recordAtOpen: AnchorRecord | undefined;
  /** The number of corrupt slots in the anchor file. A crash during a write corrupts one slot. */
  readonly corruptSlots: number;
  /**
   * Writes a record, which is durable when the call returns.
   *
   * @throws {StorageWriteError} The write failed. The file then holds either the new record or the previous
   *   one.
   */
  write(record: AnchorRecord): void;
}
