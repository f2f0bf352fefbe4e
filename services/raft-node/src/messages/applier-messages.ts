import type { LeaseId, LeaseRecord } from "@quorate/lease";
import type { Revision } from "@quorate/mvcc";
import type { RevisionTraces } from "@quorate/protocol";
import type { Entry, LogIndex, Term } from "@quorate/raft";
import type {
  AppliedPosition,
  LeaseChange,
  Membership,
  StoreCondition,
  ApplyReport,
  Command,
} from "@quorate/state-machine";
import type { RespondAs, FeedSpan, MaintenanceQuery, Result } from "@quorate/wire";
import type { ScrubReport } from "./log-writer-messages";
import type { SnapshotMessage, SnapshotReport } from "./snapshot-messages";

export type ApplierMessage =
  /**
   * Committed entries to apply. `awaited` lists those that this member must answer. For the others no
   * response is encoded.
   */
  | {
      readonly kind: "apply";
      readonly raftTerm: Term;
      readonly entries: readonly Entry[];
      readonly awaited: readonly PendingResponse[];
    }
  /**
   * An encoded ReadRequest. All of it is answered from one view, once everything up to `minIndex` is applied.
   */
  | {
      readonly kind: "read";
      readonly id: number;
      readonly minIndex: LogIndex;
      readonly raftTerm: Term;
      readonly request: Uint8Array;
    }
  /** Asks for all leases, for the leader of `term`, once everything up to `minIndex` is applied. */
  | { readonly kind: "lease-list"; readonly term: Term; readonly minIndex: LogIndex }
  /** Asks for the keys attached to a lease. */
  | {
      readonly kind: "lease-keys";
      readonly id: number;
      readonly lease: LeaseId;
      readonly minIndex: LogIndex;
    }
  | ResponsePartsMessage
  /** Gives the buffer of a large response back to the applier's pool, after the response was sent. */
  | { readonly kind: "memory"; readonly memory: ArrayBuffer }
  /** Sets how applied events are reported as "feed" from now on. */
  | { readonly kind: "feed"; readonly mode: FeedMode }
  /**
   * The fan-out of this process needs the history from this revision on, even if it is compacted.
   * `undefined`: it needs none.
   */
  | { readonly kind: "keep-history"; readonly from: Revision | undefined }
  /** An encoded HistoryRequest. */
  | { readonly kind: "history"; readonly id: number; readonly request: Uint8Array }
  /**
   * A maintenance query, such as a hash. It sees the state at the start of the work, and is answered at its
   * end.
   */
  | {
      readonly kind: "maintenance";
      readonly id: number;
      readonly raftTerm: Term;
      readonly query: MaintenanceQuery;
      /** After this time the requester has given up. */
      readonly timeoutMs: number;
    }
  | SnapshotMessage;

/** The encoded response for the entry at `index`, which was applied with `term`. */
export interface EntryResponse {
  readonly index: LogIndex;
  readonly term: Term;
  readonly bytes: Uint8Array;
}

export type ApplierReport =
  /** Several reports in one message, in order, because each message wakes up a thread. */
  | { readonly kind: "together"; readonly reports: readonly ApplierReport[] }
  /** A batch was applied. `leases` has the changes of leases since the last report. */
  | {
      readonly kind: "applied";
      readonly position: AppliedPosition;
      readonly databaseBytes: number;
      readonly condition: StoreCondition;
      readonly leases: readonly LeaseChange[];
      /** The effect hash after each entry since the last report, up to `position`. */
      readonly effectHashes: readonly number[];
      /** A sync follows, which takes as long as the disk needs. "applied-durably" reports its end. */
      readonly isSyncing: boolean;
      /** The membership at `position`. Absent if no entry since the last report changed it. */
      readonly membership?: Membership;
    }
  /** Everything up to `index` survives a power loss. */
  | { readonly kind: "applied-durably"; readonly index: LogIndex }
  | { readonly kind: "answers"; readonly responses: readonly EntryResponse[] }
  /**
   * The response to a read. Nothing else uses the buffer of `bytes`, which may be larger than the response.
   */
  | {
      readonly kind: "read-answer";
      readonly id: number;
      readonly bytes: Uint8Array;
      /** The last entry that the state of this response includes. */
      readonly index: number;
    }
  /** All leases, as of the `applied` report before this one. */
  | { readonly kind: "lease-list"; readonly term: Term; readonly leases: readonly LeaseRecord[] }
  | ApplyFailureReport
  | ResponseFailedReport
  /** `keys`: encoded `keys` of a LeaseTimeToLiveResponse. */
  | { readonly kind: "lease-keys"; readonly id: number; readonly keys: Extract<Result, { ok: true }> }
  | ResponsePartsReport
  | FeedReport
  | CompactionReport
  | MaintenanceReport
  | ScrubReport
  | SnapshotReport;

/** A step of physical compaction has freed space. */
export interface CompactionReport {
  readonly kind: "store-compacted";
  /** The rows up to this revision are deleted. */
  readonly freedRevision: Revision;
  readonly condition: StoreCondition;
}

/** An encoded ReadResponse with one result. */
export interface MaintenanceReport {
  readonly kind: "maintenance-answer";
  readonly id: number;
  readonly bytes: Uint8Array;
}

/**
 * How much the applier reports of applied events. "off": nothing. "bare": only the store's revision.
 * "events": events without previous key-values. "full": events with them.
 */
export type FeedMode = "off" | "bare" | "events" | "full";

/** Events for watchers. A batch is reported before the "applied" report that includes it. */
export type FeedReport =
  /** `batch`: the encoded FeedBatch with the events. `undefined`: no fan-out wants events. */
  | {
      readonly kind: "feed";
      readonly span: FeedSpan;
      readonly batch: Uint8Array | undefined;
      readonly withoutPrevious: boolean;
      /**
       * The traces of the revisions in `batch`. Fan-outs without watchers get them too, since a watcher may
       * come and read these events as history.
       */
      readonly traces?: RevisionTraces | undefined;
    }
  | { readonly kind: "history-answer"; readonly id: number; readonly bytes: Uint8Array };

/** An entry that this member must answer. */
export interface PendingResponse {
  readonly index: LogIndex;
  readonly answerAs: RespondAs;
  /** See `ProposeRequest`. */
  readonly leavesUnread?: boolean | undefined;
}

export type ApplyMessage = Extract<ApplierMessage, { kind: "apply" }>;

/**
 * Asks for the first `wantedParts` parts of a large response. 0: a gateway will ask later. `undefined`: the
 * response is dropped.
 */
export interface ResponsePartsMessage {
  readonly kind: "answer-parts";
  readonly id: bigint;
  readonly wantedParts: number | undefined;
  /** Asks for the size of the response, even if no part is wanted. */
  readonly wantsSize?: true;
}

/**
 * More parts of a large response, for `LargeResponses` on the main thread. The first report of a response has
 * no parts.
 */
export interface ResponsePartsReport {
  readonly kind: "answer-parts";
  readonly id: bigint;
  readonly parts: readonly Uint8Array[];
  /** The size of all parts together; 0 until it is known. */
  readonly totalBytes: number;
  /** No more parts follow. If some are missing, the response is lost. */
  readonly complete: boolean;
}

/** An exception has failed one response. Everything else goes on. */
export interface ResponseFailedReport {
  readonly kind: "answer-failed";
  /** A description of the request that got no response. */
  readonly what: string;
  readonly why: string;
}

/** Reports of the applier on entries that it can't apply. */
export type ApplyFailureReport =
  /** The first attempt failed. The second one worked, after all cached state was read again. */
  | { readonly kind: "apply-retried"; readonly index: number; readonly why: string }
  | {
      readonly kind: "apply-failed";
      readonly index: number;
      readonly why: string;
      readonly requests: readonly FailingRequest[];
    }
  /** The member is held at the entry. `report`: the report that must still get into the log. */
  | {
      readonly kind: "apply-held";
      readonly index: number;
      readonly report: ApplyReport | undefined;
      /** See Raft's `apply-paused`. */
      readonly readUpTo: number;
      readonly changes: number;
    }
  /** The log holds the decision. Raft must hand over the entry, and those after it, once more. */
  | { readonly kind: "apply-resumed" }
  /** The entry was applied without these requests, as on every member. */
  | { readonly kind: "requests-voided"; readonly index: number; readonly count: number };

/** Helps an operator to find the client behind a request, without showing its content. */
export interface FailingRequest {
  readonly position: number;
  readonly kind: Command["kind"];
  /** Sums over all keys and values in the request. */
  readonly keyBytes: number;
  readonly valueBytes: number;
  /** The beginning of its first key. */
  readonly keyPrefix: string;
}
