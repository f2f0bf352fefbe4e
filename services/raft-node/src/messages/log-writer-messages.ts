import type { EntryId, MemberId, Term, Configuration, Entry, HardState, LogIndex } from "@quorate/raft";
import type { LogCompacted, LogWrite } from "@quorate/storage";

/** One of the databases was read completely, without finding corruption. */
export interface ScrubReport {
  readonly kind: "scrubbed";
  readonly database: "state" | "log";
  readonly rows: number;
  readonly bytes: number;
  readonly tookMs: number;
}

/** The first contents of the anchor, once this start of the member is allowed. */
export interface InitialAnchor {
  readonly incarnation: number;
  readonly term: Term;
  readonly vote: MemberId | undefined;
  /** In repair mode: the entry that the log must hold again. Until then the anchor keeps naming it. */
  readonly repairTarget: { readonly at: EntryId; readonly chain: number | undefined } | undefined;
}

/** The first message. `hardState` is written to the log if it differs from the one there. */
export interface LogWriterBegin extends Omit<InitialAnchor, "term" | "vote"> {
  readonly kind: "begin";
  readonly hardState: HardState;
}

/** The response to `begin`. From now on other members can tell this start from earlier ones. */
export interface LogWriterBegun {
  readonly kind: "begun";
}

export type LogWriterMessage =
  | LogWriterBegin
  /** Ids rise by one. Writes are completed in order. */
  | { readonly kind: "write"; readonly id: number; readonly write: LogWrite }
  /** The log has lost entries up to `at`. The anchor must name them until they are back. */
  | { readonly kind: "promise"; readonly at: EntryId }
  | { readonly kind: "read"; readonly from: LogIndex; readonly to: LogIndex; readonly bytesMax: number }
  /** Removes the log up to `upTo`, in steps between the writes. A later message replaces an earlier one. */
  | { readonly kind: "compact"; readonly upTo: LogIndex; readonly configuration: Configuration };

export type LogWriterReport =
  /** This write and all before it survive a power loss. */
  | { readonly kind: "persisted"; readonly id: number }
  | { readonly kind: "fetched"; readonly from: LogIndex; readonly entries: readonly Entry[] }
  /** The log begins after `at`. */
  | ({ readonly kind: "compacted" } & LogCompacted)
  | ScrubReport;
