import type { AuthCommand, AuthError, AuthState, Caller } from "@quorate/auth";
import type { LeaseCheckpoint, LeaseId } from "@quorate/lease";
import type {
  BatchCost,
  ChangeCounts,
  DeleteRangeRequest,
  DeleteRangeResponse,
  Event,
  RewrittenValue,
  IncrementalHash,
  MvccError,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeTooLargeError,
  RangeResponse,
  Revision,
  ReadTxn,
  SortedRange,
  TxnRequest,
  TxnResponse,
} from "@quorate/mvcc";
import type { ApplyReport } from "./apply-reports";
import type { Membership, MembershipError, MembershipRequest } from "./membership/membership";
import type { Quota, QuotaCommand, QuotaError, QuotaPage, QuotaQuery } from "./quotas/quota";

/** The commands that the log can hold. Each gets at most one revision. */
export type Command = CommandOfKind & {
  /** Set for the requests of clients while authentication is on. */
  readonly caller?: Caller;
};

export type CommandOfKind =
  | { readonly kind: "put"; readonly request: PutRequest }
  | { readonly kind: "delete-range"; readonly request: DeleteRangeRequest }
  | { readonly kind: "txn"; readonly request: TxnRequest }
  | {
      readonly kind: "compact";
      readonly request: { readonly revision: Revision; readonly physical: boolean };
    }
  | { readonly kind: "lease-grant"; readonly request: LeaseGrantRequest }
  | { readonly kind: "lease-revoke"; readonly request: LeaseRevokeRequest }
  | { readonly kind: "lease-expire"; readonly request: LeaseExpireRequest }
  | { readonly kind: "lease-checkpoint"; readonly request: LeaseCheckpointRequest }
  /** Only in configuration entries, and the only command there. */
  | { readonly kind: "membership"; readonly request: MembershipRequest }
  | { readonly kind: "alarm"; readonly request: AlarmRequest }
  | { readonly kind: "auth"; readonly request: AuthCommand }
  | { readonly kind: "quota"; readonly request: QuotaCommand }
  /** Doesn't change the state. It is for members that are stuck at an earlier entry. */
  | { readonly kind: "apply-report"; readonly request: ApplyReport }
  /** Replaces a request in the entry at `index` that no member can apply; see `ApplyReports`. */
  | { readonly kind: "voided"; readonly request: { readonly index: number } };

/**
 * "no-space": the quota is used up. "corrupt": the data of a member is corrupt, or its state differs from the
 * others.
 */
export type AlarmType = "no-space" | "corrupt";

/** A problem of a member, or of the whole cluster. */
export interface Alarm {
  readonly type: AlarmType;
  /** 0 if the member isn't known. */
  readonly memberId: bigint;
}

export interface AlarmRequest {
  readonly action: "activate" | "deactivate";
  /** `undefined`: an unknown type, which has no effect. */
  readonly type: AlarmType | undefined;
  readonly memberId: bigint;
}

export interface LeaseGrantRequest {
  /** Never 0 in the log: the proposer chooses one. */
  readonly id: LeaseId;
  /** The final TTL. The proposer has already raised it to the minimum. */
  readonly ttlSeconds: number;
}

export interface LeaseRevokeRequest {
  readonly id: LeaseId;
}

/**
 * A leader has found that a lease has expired. The request has no effect if it is logged in another term, or
 * if the id belongs to a new lease.
 */
export interface LeaseExpireRequest {
  readonly id: LeaseId;
  /** Index of the entry that granted the expired lease. */
  readonly sequence: number;
  /** The term of the leader that found it. Only its clock counts. */
  readonly term: number;
}

/**
 * The remaining TTLs of some leases by the leader's clock. Like an expiry, it has no effect in an entry of
 * another term.
 */
export interface LeaseCheckpointRequest {
  readonly term: number;
  readonly checkpoints: readonly LeaseCheckpoint[];
}

/** A committed log entry. Entries without commands change only the applied index. */
export interface CommittedEntry {
  readonly index: number;
  readonly term: number;
  readonly commands: readonly Command[];
}

export type CommandResponse =
  | { readonly kind: "put"; readonly response: PutResponse }
  | { readonly kind: "delete-range"; readonly response: DeleteRangeResponse }
  | { readonly kind: "txn"; readonly response: TxnResponse }
  | { readonly kind: "compact"; readonly response: { readonly revision: Revision } }
  | { readonly kind: "lease-grant"; readonly response: LeaseGrantResponse }
  | { readonly kind: "lease-revoke"; readonly response: { readonly revision: Revision } }
  | { readonly kind: "lease-expire"; readonly response: LeaseExpireResponse }
  | { readonly kind: "lease-checkpoint"; readonly response: { readonly revision: Revision } }
  | { readonly kind: "membership"; readonly response: { readonly membership: Membership } }
  | { readonly kind: "alarm"; readonly response: AlarmsResponse }
  | { readonly kind: "auth"; readonly response: { readonly revision: Revision } }
  | { readonly kind: "quota"; readonly response: QuotaResponse }
  | { readonly kind: "apply-report"; readonly response: { readonly revision: Revision } };

export interface QuotaResponse {
  readonly revision: Revision;
  /** The quota that was set. */
  readonly quota: Quota | undefined;
}

export interface AlarmsResponse {
  readonly revision: Revision;
  /** The requested alarms. For a command: the alarm that it activated, deactivated or found active. */
  readonly alarms: readonly Alarm[];
}

export interface LeaseGrantResponse {
  readonly revision: Revision;
  readonly id: LeaseId;
  readonly ttlSeconds: number;
}

export interface LeaseExpireResponse {
  readonly revision: Revision;
  /** False if the request had no effect. */
  readonly expired: boolean;
}

/** A lease change in an applied command, for the leader's lessor. */
export type LeaseChange =
  | { readonly kind: "granted"; readonly id: LeaseId; readonly ttlSeconds: number; readonly sequence: number }
  | {
      readonly kind: "ended";
      readonly id: LeaseId;
      readonly sequence: number;
      /** The revision at which its keys were deleted, if the lease expired. Absent if a client revoked it. */
      readonly expiredAt?: Revision;
    }
  | ({ readonly kind: "checkpointed" } & LeaseCheckpoint);

export type LeaseError = { readonly code: "lease-exists" } | { readonly code: "lease-ttl-too-large" };

/** Why a command or read failed. It is part of the replicated outcome and equal on every member. */
export type StateError =
  | MvccError
  | LeaseError
  | AlarmError
  | AuthError
  | MembershipError
  | QuotaError
  | VoidedError
  | ResponseTooLargeError
  | LastRevisionError;

/** No member could apply the request. `index` is the index of its entry. */
export interface VoidedError {
  readonly code: "voided";
  readonly index: number;
}

/** The last revision is used up, so nothing can change any more. */
export interface LastRevisionError {
  readonly code: "no-revision-left";
}

/** The response to a delete or transaction would exceed `RESPONSE_BYTES_MAX`, so nothing was changed. */
export interface ResponseTooLargeError {
  readonly code: "answer-too-large";
}

/**
 * Alarm "no-space" refuses commands that may add data. Alarm "corrupt" refuses all changes, unless a majority
 * of healthy members is left besides those that it names.
 */
export type AlarmError = { readonly code: "no-space" } | { readonly code: "corrupt-cluster" };

export type CommandOutcome =
  | { readonly ok: true; readonly response: CommandResponse }
  | { readonly ok: false; readonly error: StateError };

export interface ApplyOptions {
  /** The batch ends after the entry with which it reaches one of these. Default: it takes all entries. */
  readonly costMax?: Readonly<BatchCost>;
  /**
   * The indexes of the entries for whose responses a client waits. The outcomes of other entries have no
   * key-values. Default: all entries.
   */
  readonly awaitedIndexes?: ReadonlySet<number>;
  /**
   * The bytes of key-values that the batch reads for its responses. Further ones are left unread. Default: no
   * limit.
   */
  readonly responseBytesMax?: number | undefined;
  /**
   * The bytes of key-values in unsent responses of earlier batches. A high number reduces this batch's
   * response budget.
   */
  readonly unsentResponseBytes?: number | undefined;
  /**
   * Lets the changes of a large entry be written in steps. Members may differ, because steps change no
   * effect.
   */
  readonly steps?: ApplySteps | undefined;
}

export interface ApplySteps {
  /** The memory for the changes of one step. */
  readonly bytesMax: number;
  /**
   * Writes the batch, and empties it. If `apply` throws afterwards, the caller must undo the steps: see
   * `undoLastStep`.
   */
  readonly write: () => void;
}

/** The work that a command has caused in the store. */
export interface CommandCost {
  /**
   * The bytes that the command has read, written or requested for its response, plus a fixed amount for each
   * row.
   */
  readonly bytes: number;
  readonly keptValues: readonly RewrittenValue[];
}

export interface ApplyResult {
  /** One list per entry that the batch has taken, one outcome per command, in order. */
  readonly outcomes: readonly (readonly CommandOutcome[])[];
  /** The costs of awaited commands that were expensive, or that have rewritten values with `ignore_value`. */
  readonly costs: ReadonlyMap<CommandOutcome, CommandCost> | undefined;
  /** True if the batch was written in steps. Then `events` and `supersededRows` must not be used. */
  readonly hasSteps: boolean;
  /**
   * All changes of the batch, ordered by (main, sub). Those of a bulk deletion are decoded at each access.
   */
  readonly events: readonly Event[];
  /** See `WriteSession.supersededRows`. */
  readonly supersededRows: readonly (Uint8Array | undefined)[];
  readonly counts: ChangeCounts;
  /** See `WriteSession.changedPrefixes`. Cheaper than `events`. */
  readonly changedPrefixes: readonly string[];
  /** All lease changes, in order. The events show the attached keys. */
  readonly leases: readonly LeaseChange[];
  /** The effect hash after each newly applied entry. The last one belongs to the new position. */
  readonly effectHashes: readonly number[];
  /** The new membership, if an entry was about it. */
  readonly membership: Membership | undefined;
}

/** The position of the applied state. `meta` stores it in the same batch as the changes. */
export interface AppliedPosition {
  readonly index: number;
  readonly term: number;
  readonly revision: Revision;
  /** Reads below it fail; -1 before the first compaction. */
  readonly compactRevision: Revision;
  /** A hash chain over the effects of every entry: equal on all members at the same index. */
  readonly effectHash: number;
}

/** The status of the store: its size, alarms, authentication and quota work. */
export interface StoreCondition {
  /**
   * Bytes of all keys and values, which the quota limits. Members differ, because each cuts event rows and
   * compacts physically in its own way.
   */
  readonly storedBytes: number;
  /** The active alarms by type and member. Equal on every member at the same index. */
  readonly alarms: readonly Alarm[];
  /** Users must log in. Equal on every member at the same index. */
  readonly isAuthEnabled: boolean;
  /** A number that grows with every change of the auth state: see `authVersionOf`. */
  readonly authVersion: number;
  /**
   * Set while the keys of a prefix with a quota are not all counted. The leader must propose "count"
   * commands.
   */
  readonly isCountingQuotas?: true;
  /**
   * Set while a prefix is close to its history limit: a compaction up to this revision frees enough of its
   * history.
   */
  readonly reliefRevision?: Revision;
}

/** A read that doesn't go through the log. */
export type ReadCommand = ReadOfKind & {
  /** Set for the requests of clients while authentication is on. */
  readonly caller?: Caller;
};

export type ReadOfKind =
  | { readonly kind: "range"; readonly request: RangeRequest }
  /** One page of a longer range. It has no count, because each page would count the rest again. */
  | { readonly kind: "page"; readonly request: RangeRequest }
  /** As much of a range as the budget allows. */
  | { readonly kind: "slice"; readonly request: RangeRequest }
  /** Only checks a range. Its key-values are read while the response is sent. */
  | { readonly kind: "unread"; readonly request: RangeRequest }
  | { readonly kind: "txn"; readonly request: TxnRequest }
  /** All lease ids in the order of their grants. */
  | { readonly kind: "leases" }
  /** The active alarms, or those of one type. */
  | { readonly kind: "alarms"; readonly type: AlarmType | undefined }
  /** Whether the caller may read, or write, all keys that are attached to a lease. */
  | { readonly kind: "lease-access"; readonly id: LeaseId; readonly access: "read" | "write" }
  | { readonly kind: "quotas"; readonly request: QuotaQuery }
  /** All users and roles, for the services that check tokens. */
  | { readonly kind: "auth" };

export interface AuthResponse {
  readonly revision: Revision;
  readonly state: AuthState;
  /** The sum of `liveQuotaDigest` over all quotas. */
  readonly quotaDigest: number;
}

export interface LeasesResponse {
  readonly revision: Revision;
  readonly ids: readonly LeaseId[];
}

export type ReadOutcome =
  /** `next`: the start of the rest, if the slice is not the whole range. */
  | {
      readonly ok: true;
      readonly kind: "range";
      readonly response: RangeResponse;
      readonly next?: Uint8Array;
    }
  /**
   * A range that is not in key order and needs several steps. The caller must read it to the end and close
   * it.
   */
  | { readonly ok: true; readonly kind: "sorted-range"; readonly run: SortedRange }
  /** The same for a transaction whose ranges exceed the budget. */
  | { readonly ok: true; readonly kind: "long-txn"; readonly run: ReadTxn }
  | { readonly ok: true; readonly kind: "txn"; readonly response: TxnResponse }
  | { readonly ok: true; readonly kind: "leases"; readonly response: LeasesResponse }
  | { readonly ok: true; readonly kind: "alarms"; readonly response: AlarmsResponse }
  | { readonly ok: true; readonly kind: "lease-access"; readonly response: { readonly revision: Revision } }
  | { readonly ok: true; readonly kind: "quotas"; readonly response: QuotaPage }
  | { readonly ok: true; readonly kind: "auth"; readonly response: AuthResponse }
  | { readonly ok: false; readonly error: StateError | RangeTooLargeError };

/** The result of starting a hash: the running computation, or an error. */
export type KeyValueHashStart =
  | {
      readonly ok: true;
      readonly run: IncrementalHash;
      /** The last revision in the hash. */
      readonly upTo: Revision;
      /** The position of the store. */
      readonly at: Pick<AppliedPosition, "revision" | "compactRevision">;
    }
  | { readonly ok: false; readonly error: StateError };
