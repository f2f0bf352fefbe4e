import type { Brand } from "@quorate/base";
import type { Configuration as ConfigurationOf } from "@quorate/quorum";

/** Raft term: 0 before the first election. Rises with each election, at most 2^53-1. */
export type Term = Brand<number, "Term">;

/** Position in the log. The first entry has index 1; 0 means before it. */
export type LogIndex = Brand<number, "LogIndex">;

/** Random 64-bit id of a member. Never 0 and never reused. Compared and printed, not computed with. */
export type MemberId = Brand<bigint, "MemberId">;

/**
 * Identifies an entry. Term and index always belong together, because the index alone doesn't identify an
 * entry.
 */
export interface EntryId {
  readonly term: Term;
  readonly index: LogIndex;
}

/**
 * A log entry. `data` must not change once the entry exists.
 *
 * `chain` is the hash of everything up to and including this entry (h(i) = H(h(i-1), index, term, type,
 * data)). So two logs with equal chain hashes at an index have equal entries before it. This makes the Log
 * Matching property checkable.
 */
export interface Entry extends EntryId {
  readonly type: EntryType;
  readonly data: Uint8Array;
  readonly chain: number;
}

/** "empty": a new leader appends it. "command": opaque to Raft. "configuration": changes the members. */
export type EntryType = "empty" | "command" | "configuration";

/**
 * The Raft state that must be durable before the member sends any message that depends on it (thesis §3.8).
 */
export interface HardState {
  readonly term: Term;
  /** The candidate that got this member's vote in this term. */
  readonly vote: MemberId | undefined;
  /**
   * The commit index. Storing it only saves work after a restart, so no message waits for it to be durable.
   * The commit of a configuration change is the exception.
   */
  readonly commit: LogIndex;
}

/** Voters and learners. */
export type Configuration = ConfigurationOf<MemberId>;

/** The state of a witness object, as the witness store has reported it. */
export type WitnessObjectState =
  /** No half of the voters has claimed the object. */
  | { readonly kind: "open" }
  | { readonly kind: "claimed"; readonly half: readonly MemberId[] }
  | { readonly kind: "missing" }
  /** The store has failed, or has not answered. A claim may have taken effect, or may still do so. */
  | { readonly kind: "unknown" };

/** Describes a read view of the applied state: its last applied entry, and the membership at that entry. */
export interface StateView extends EntryId {
  readonly configuration: Configuration;
}

/** The position of a snapshot and the chain hash at its last entry. */
export interface SnapshotHead extends StateView {
  readonly chain: number;
}

export type Role = "follower" | "pre-candidate" | "candidate" | "leader";
