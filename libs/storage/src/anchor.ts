import type { EntryId, MemberId, Term } from "@quorate/raft";

/** The state of a member's log on which other members may rely. */
export interface AnchorRecord {
  readonly clusterId: bigint;
  readonly memberId: MemberId;
  /**
   * The number of starts of the member. Others have seen it, so the member must not use it again, even if its
   * log has lost it.
   */
  readonly incarnation: number;
  readonly term: Term;
  readonly vote: MemberId | undefined;
  /** The log was durable at least up to here. */
  readonly last: EntryId;
  /** The chain hash at `last`; `undefined` if only the applied state shows that the log was that long. */
  readonly chain: number | undefined;
}

/**
 * A record of a member's log, kept outside its database. If the write-ahead log is cut or has a flipped bit,
 * RocksDB opens the database without an error and without the last entries. Only a file outside the database
 * can show that.
 *
 * The anchor holds only what was durable before it was written. So an intact log is never behind it: its term
 * is the same or later, and it is at least as long.
 */
export interface Anchor extends Disposable {
  /** The newest readable record when the anchor was opened; `undefined` if there was none. */
  readonly recordAtOpen: AnchorRecord | undefined;
  /** The number of corrupt slots. A crash during a write corrupts one. */
  readonly corruptSlots: number;
  /**
   * The record is durable when this returns.
   *
   * @throws {StorageWriteError} Either the new record or the one before is stored.
   */
  write(record: AnchorRecord): void;
}
