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
   * Committed entries to apply. `awaited` lists the entries for which a requester waits at this member. No
   * response is encoded for the other entries.
   */
  | {
      readonly kind: "apply";
      /** The current Raft term, for the headers of the responses. */
      readonly raftTerm: Term;
      readonly entries: readonly Entry[];
      readonly awaited: readonly PendingResponse[];
    }
  /**
   * An encoded ReadRequest. All its reads are answered from the same state, once all entries up to `minIndex`
   * are applied.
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
  /**
   * Sets how much detail about applied events the applier reports from now on. These reports become the feed
   * for the watch fan-outs.
   */
  | { readonly kind: "feed"; readonly mode: FeedMode }
  /**
   * The watch fan-out in this process needs the events from this revision on, even if a compaction covers
   * them. `undefined` means that the fan-out needs no old events.
   */
  | { readonly kind: "keep-history"; readonly from: Revision | undefined }
  /** An encoded HistoryRequest. */
  | { readonly kind: "history"; readonly id: number; readonly request: Uint8Array }
  /**
   * A maintenance query, such as a hash. The query sees the state as of the start of its work, and is
   * answered when the work is done.
   */
  | {
      readonly kind: "maintenance";
      readonly id: number;
      readonly raftTerm: Term;
      readonly query: MaintenanceQuery;
      /** The requester's timeout. A later response is useless. */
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
  /**
   * Several reports in one message, in order. They are combined because each message costs a thread wake-up.
   */
  | { readonly kind: "together"; readonly reports: readonly ApplierReport[] }
  /** A batch was applied. `leases` has the changes of leases since the last report. */
  | {
      readonly kind: "applied";
      readonly position: AppliedPosition;
      readonly databaseBytes: number;
      /** The store's size, alarms and authentication state. */
      readonly condition: StoreCondition;
      readonly leases: readonly LeaseChange[];
      /** The effect hash after each entry since the last report, up to `position`. */
      readonly effectHashes: readonly number[];
      /**
       * True if the applier is about to fsync the state, which may take long. "applied-durably" reports the
       * end of the sync.
       */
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
      /** The applied index of the state from which this response was read. */
      readonly index: number;
    }
  /** All leases, as of the preceding `applied` report. */
  | { readonly kind: "lease-list"; readonly term: Term; readonly leases: readonly LeaseRecord[] }
  | ApplyFailureReport
  | ResponseFailedReport
  /** The keys attached to a lease, encoded as the `keys` field of a LeaseTimeToLiveResponse. */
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
  /** The store's size, alarms and authentication state after this step. */
  readonly condition: StoreCondition;
}

/** The response to a maintenance query: an encoded ReadResponse with one result. */
export interface MaintenanceReport {
  readonly kind: "maintenance-answer";
  readonly id: number;
  readonly bytes: Uint8Array;
}

/**
 * How much the applier reports about applied events, for watchers:
 *
 * - "off": nothing.
 * - "bare": only the store's revision.
 * - "events": the events, without previous key-values.
 * - "full": the events, with previous key-values.
 */
export type FeedMode = "off" | "bare" | "events" | "full";

/** Events for watchers. A batch is reported before the "applied" report that includes it. */
export type FeedReport =
  /**
   * Newly applied revisions. `batch` is the encoded FeedBatch with their events, or `undefined` if no watch
   * fan-out wants events.
   */
  | {
      readonly kind: "feed";
      /** The range of revisions that this report covers. */
      readonly span: FeedSpan;
      readonly batch: Uint8Array | undefined;
      /** True if the events in `batch` lack their previous key-values. */
      readonly withoutPrevious: boolean;
      /**
       * The tracing contexts of the writes in `batch`, by revision. They are sent even to fan-outs that have
       * no watchers, because a later watcher may read these events from the history.
       */
      readonly traces?: RevisionTraces | undefined;
    }
  | { readonly kind: "history-answer"; readonly id: number; readonly bytes: Uint8Array };

/** A log entry that a request at this member is waiting for. The applier must encode the entry's response. */
export interface PendingResponse {
  readonly index: LogIndex;
  /** The member id to put into the header of the response. */
  readonly answerAs: RespondAs;
  /**
   * True if the gateway is short of memory. Large responses then stay at this member, and the gateway fetches
   * them later. See `ProposeRequest`.
   */
  readonly leavesUnread?: boolean | undefined;
}

export type ApplyMessage = Extract<ApplierMessage, { kind: "apply" }>;

/**
 * Asks the applier to encode the first `wantedParts` parts of a large response. If `wantedParts` is 0, the
 * applier keeps the response for a later request. If it is `undefined`, the applier drops the response.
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
  /** True if no more parts follow. If parts are still missing then, the response is lost. */
  readonly complete: boolean;
}

/** An exception has made one request fail. The applier keeps running. */
export interface ResponseFailedReport {
  readonly kind: "answer-failed";
  /** A description of the request that got no response. */
  readonly what: string;
  readonly why: string;
}

/** Reports of the applier on entries that it can't apply. */
export type ApplyFailureReport =
  /**
   * The first attempt to apply the entry failed. The second attempt worked, after all cached state was read
   * again.
   */
  | { readonly kind: "apply-retried"; readonly index: number; readonly why: string }
  | {
      readonly kind: "apply-failed";
      readonly index: number;
      readonly why: string;
      readonly requests: readonly FailingRequest[];
    }
  /**
   * The member has stopped applying at the failing entry. `report` is its failure report, if that still has
   * to be appended to the Raft log.
   */
  | {
      readonly kind: "apply-held";
      readonly index: number;
      readonly report: ApplyReport | undefined;
      /**
       * The last index that the applier has read beyond the failing entry, without applying it. See Raft's
       * input `apply-paused`.
       */
      readonly readUpTo: number;
      /** The number of voter changes between the applied index and `readUpTo`. */
      readonly changes: number;
    }
  /**
   * The log now holds the members' decision about the failing entry. Raft must deliver that entry and all
   * later entries again.
   */
  | { readonly kind: "apply-resumed" }
  /**
   * The entry at `index` was applied without its `count` failing requests. Every member skips the same
   * requests.
   */
  | { readonly kind: "requests-voided"; readonly index: number; readonly count: number };

/**
 * Describes a request that fails to apply. It helps an operator to find the client behind the request,
 * without showing the request's content.
 */
export interface FailingRequest {
  /** The index of the request within its log entry. */
  readonly position: number;
  readonly kind: Command["kind"];
  /** The total bytes of all keys, and of all values, in the request. */
  readonly keyBytes: number;
  readonly valueBytes: number;
  /** The beginning of the request's first key. */
  readonly keyPrefix: string;
}
