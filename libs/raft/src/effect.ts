import type { Envelope } from "./message";
import type {
  Configuration,
  Entry,
  EntryId,
  HardState,
  LogIndex,
  MemberId,
  Role,
  SnapshotHead,
  Term,
} from "./types";

/**
 * An action that the pure Raft core asks of its shell, the layer that does the I/O. Effects must be performed
 * in the order given. The core batches the effects of all inputs of one turn, so a burst of proposals becomes
 * one `persist` and one append per follower.
 *
 * Effects never wait for each other. Some messages may be sent only after a sync (an append acknowledgement,
 * a vote, thesis §3.8). The core holds these messages back, and emits them as `send` after the shell has
 * reported `persisted`. So a shell can't break that rule.
 */
export type RaftEffect =
  | { readonly kind: "send"; readonly envelopes: readonly Envelope[] }
  /**
   * Make these changes durable with one sync, in this order: restart the log (`restart`), truncate it from
   * `truncateFrom` on, append `entries`, store `hardState`. Ids rise by one. Several writes may be
   * outstanding and may share a sync; they complete in order.
   */
  | {
      readonly kind: "persist";
      readonly id: number;
      readonly restart: LogRestart | undefined;
      readonly truncateFrom: LogIndex | undefined;
      readonly entries: readonly Entry[];
      readonly hardState: HardState | undefined;
    }
  /**
   * Apply these committed and durable entries, which follow those of the last `apply` without a gap. Then
   * report `applied`.
   */
  | { readonly kind: "apply"; readonly entries: readonly Entry[] }
  /** Read entries from the log store, starting at `from`: at least one entry, at most `bytesMax` bytes. */
  | { readonly kind: "fetch"; readonly from: LogIndex; readonly to: LogIndex; readonly bytesMax: number }
  /**
   * Compact the log up to `upTo`, in one or more steps. With each step, store where the log now starts, and
   * report `compacted`. `configuration` is the membership at the applied index, which is never below `upTo`.
   */
  | { readonly kind: "compact"; readonly upTo: LogIndex; readonly configuration: Configuration }
  /**
   * Open a snapshot (a read view of the applied state) for the member `to`, under the id `transfer`. Each
   * receiver has at most one open snapshot.
   */
  | { readonly kind: "open-snapshot"; readonly to: MemberId; readonly transfer: number }
  /** Close the snapshot that `open-snapshot` has opened. */
  | { readonly kind: "close-snapshot"; readonly to: MemberId; readonly transfer: number }
  /**
   * Download the snapshot with the id `transfer` from the member `from`, and stage it. Replaces an earlier
   * download.
   */
  | {
      readonly kind: "fetch-snapshot";
      readonly from: MemberId;
      readonly transfer: number;
      readonly snapshot: SnapshotHead;
    }
  /** Stop fetching this snapshot and delete its staged data. */
  | { readonly kind: "discard-snapshot"; readonly transfer: number }
  /**
   * Replace the applied state with the staged snapshot. The log has already been durably reset to start after
   * the snapshot, so there is no way back.
   */
  | { readonly kind: "install-snapshot"; readonly transfer: number; readonly index: LogIndex }
  /** The proposal `id` was appended to the leader's log at `index`. It is not committed yet. */
  | { readonly kind: "proposed"; readonly id: number; readonly index: LogIndex; readonly term: Term }
  /** The proposal was refused. Its command is in no member's log and never will be. */
  | { readonly kind: "proposal-refused"; readonly id: number; readonly reason: RefusalReason }
  /** A read is linearizable once everything up to `index` is applied. */
  | { readonly kind: "read-ready"; readonly ids: readonly number[]; readonly index: LogIndex }
  /** These reads got no read index. A read changes nothing, so it may be retried at any time. */
  | {
      readonly kind: "read-failed";
      readonly ids: readonly number[];
      readonly reason: "no-leader" | "leader-changed" | "overloaded";
    }
  | {
      readonly kind: "leadership";
      readonly role: Role;
      readonly term: Term;
      readonly leader: MemberId | undefined;
      /** Leader only: an entry of its own term is committed, so reads and lease expiry may begin. */
      readonly established: boolean;
    }
  /**
   * A message from the leader shows that this member's log has lost an entry that it once acknowledged. The
   * member enters repair mode, in which it doesn't campaign until the entry is back. Store `lost`, and pass
   * it as `repairUntil` at the next start.
   */
  | { readonly kind: "loss-noticed"; readonly lost: EntryId }
  /**
   * Repair mode has ended: the durable log is again at least as up-to-date as it was before it lost entries.
   */
  | { readonly kind: "repaired"; readonly last: EntryId }
  /**
   * Read the witness object with the key `object`, and report `witness-answered`. `claim`, if given, lists
   * the half of the voters that wants to claim the object. If the object is unclaimed, first store that list
   * in it, with an atomic and durable compare-and-swap. Never create the object.
   */
  | { readonly kind: "ask-witness"; readonly object: string; readonly claim?: readonly MemberId[] }
  /** The response to `transfer-leadership`. */
  | { readonly kind: "transfer-ended"; readonly id: number; readonly outcome: TransferOutcome };

/**
 * The outcome of a leadership transfer. Only "done" means that the target is now the leader. A failed
 * transfer changes nothing in the log.
 */
export type TransferOutcome =
  | "done"
  /** This member isn't the leader. */
  | "not-leader"
  /** No entry of the leader's own term is committed yet. */
  | "not-established"
  /** The target is a learner or isn't a member. */
  | "not-a-voter"
  /** The target needs a snapshot first, even if its log is complete. */
  | "not-caught-up"
  /** Another transfer is in progress. */
  | "transferring"
  /** No new leader appeared in time. This member still leads, unless it has lost its leadership. */
  | "timed-out"
  /** Another member was elected meanwhile. */
  | "another-leader";

/** A request to reset the log so that it starts after a snapshot. */
export interface LogRestart {
  readonly snapshot: SnapshotHead;
  /**
   * True: the entries after the snapshot are kept, because the log holds the snapshot's last entry. False:
   * all entries are deleted.
   */
  readonly keepsEntries: boolean;
}

export type RefusalReason =
  | "not-leader"
  /** The leader's term is not the expected one. */
  | "wrong-term"
  /** The uncommitted entries have reached their size limit. */
  | "overloaded"
  /** The leader is transferring its leadership. */
  | "transferring"
  /** Configuration changes only: no entry of the leader's own term is committed yet. */
  | "not-established"
  /** Configuration changes only: another change isn't applied yet, or the configuration is joint. */
  | "configuration-pending";
