import type { EntryId, MemberId, Term, Configuration, Entry, HardState, LogIndex } from "@quorate/raft";
import type { LogCompacted, LogWrite } from "@quorate/storage";

/**
 * Reports that a scrub (a background scan) has read one of the two databases completely, and has found no
 * corruption.
 */
export interface ScrubReport {
  readonly kind: "scrubbed";
  readonly database: "state" | "log";
  readonly rows: number;
  readonly bytes: number;
  readonly tookMs: number;
}

/**
 * The contents that the anchor file (the separate record of term, vote and log end) gets once the member is
 * allowed to start.
 */
export interface InitialAnchor {
  /** The number of this process start. It increases with each start of the member. */
  readonly incarnation: number;
  readonly term: Term;
  readonly vote: MemberId | undefined;
  /**
   * While the log is being repaired, the last lost entry that the log must regain. Until then the anchor file
   * keeps naming that entry.
   */
  readonly repairTarget: { readonly at: EntryId; readonly chain: number | undefined } | undefined;
}

/**
 * The first message to the log writer. `hardState` is written to the log if it differs from the stored hard
 * state.
 */
export interface LogWriterBegin extends Omit<InitialAnchor, "term" | "vote"> {
  readonly kind: "begin";
  readonly hardState: HardState;
}

/**
 * The log writer's response to `begin`. The incarnation (the number of this process start) is now on disk, so
 * other members can distinguish this start from earlier ones.
 */
export interface LogWriterBegun {
  readonly kind: "begun";
}

export type LogWriterMessage =
  | LogWriterBegin
  /** A write to the Raft log. Ids increase by one with each write, and writes are completed in order. */
  | { readonly kind: "write"; readonly id: number; readonly write: LogWrite }
  /**
   * The log has lost the entries up to `at`. The anchor file must keep naming that entry until the log has
   * regained it.
   */
  | { readonly kind: "promise"; readonly at: EntryId }
  | { readonly kind: "read"; readonly from: LogIndex; readonly to: LogIndex; readonly bytesMax: number }
  /** Removes the log up to `upTo`, in steps between the writes. A later message replaces an earlier one. */
  | { readonly kind: "compact"; readonly upTo: LogIndex; readonly configuration: Configuration };

export type LogWriterReport =
  /** The write `id` and all earlier writes are durable. */
  | { readonly kind: "persisted"; readonly id: number }
  | { readonly kind: "fetched"; readonly from: LogIndex; readonly entries: readonly Entry[] }
  /** The log was compacted, and now begins after the entry `at`. */
  | ({ readonly kind: "compacted" } & LogCompacted)
  | ScrubReport;
