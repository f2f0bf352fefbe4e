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

/** A command in the Raft log. Each command creates at most one revision. */
export type Command = CommandOfKind & {
  /** Set for the requests of clients while authentication is on. */
  readonly caller?: Caller;
};

/** A command without its caller. */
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
  /** A membership change. It occurs only in a configuration entry, as that entry's only command. */
  | { readonly kind: "membership"; readonly request: MembershipRequest }
  | { readonly kind: "alarm"; readonly request: AlarmRequest }
  | { readonly kind: "auth"; readonly request: AuthCommand }
  | { readonly kind: "quota"; readonly request: QuotaCommand }
  /**
   * A member's report that it can't apply an earlier entry. The report changes no state. It is read by
   * members that are stuck at that entry.
   */
  | { readonly kind: "apply-report"; readonly request: ApplyReport }
  /**
   * Takes the place of a request that no member can apply, so that the request fails and changes nothing.
   * `index` is the log index of the request's entry. See `ApplyReports`.
   */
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
  /** The alarm's type, or `undefined` if the type is unknown. The request then has no effect. */
  readonly type: AlarmType | undefined;
  readonly memberId: bigint;
}

export interface LeaseGrantRequest {
  /** The lease id. It is never 0 in the log: if the client sends 0, the proposer chooses an id. */
  readonly id: LeaseId;
  /**
   * The TTL to grant. If the client asked for less than the minimum TTL, the proposer has already raised it.
   */
  readonly ttlSeconds: number;
}

export interface LeaseRevokeRequest {
  readonly id: LeaseId;
}

/**
 * A leader's request to end a lease that has expired. The request has no effect if it is logged in another
 * term, or if the id now belongs to a newer lease.
 */
export interface LeaseExpireRequest {
  readonly id: LeaseId;
  /** Index of the entry that granted the expired lease. */
  readonly sequence: number;
  /** The term of the leader that detected the expiry. Only the current leader's clock may expire a lease. */
  readonly term: number;
}

/**
 * Records the remaining TTLs of some leases, by the leader's clock. Like an expiry request, a checkpoint has
 * no effect if it is logged in another term.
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
  /** A lease was granted. `sequence` is the log index of the entry that granted it. */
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

/**
 * The request was cancelled ("voided"), because no member could apply it. `index` is the log index of its
 * entry.
 */
export interface VoidedError {
  readonly code: "voided";
  readonly index: number;
}

/** The store has reached the highest possible revision, so nothing can change any more. */
export interface LastRevisionError {
  readonly code: "no-revision-left";
}

/** The response to a delete or transaction would exceed `RESPONSE_BYTES_MAX`, so nothing was changed. */
export interface ResponseTooLargeError {
  readonly code: "answer-too-large";
}

/**
 * The error for a command that an alarm blocks. The alarm "no-space" blocks commands that may add data. The
 * alarm "corrupt" blocks all changes, unless a majority of the members has no such alarm.
 */
export type AlarmError = { readonly code: "no-space" } | { readonly code: "corrupt-cluster" };

export type CommandOutcome =
  | { readonly ok: true; readonly response: CommandResponse }
  | { readonly ok: false; readonly error: StateError };

export interface ApplyOptions {
  /**
   * The maximum rows and bytes that the batch may process. The batch ends after the entry that reaches one of
   * the limits. Default: the batch takes all entries.
   */
  readonly costMax?: Readonly<BatchCost>;
  /**
   * The indexes of the entries for whose responses a client waits. The outcomes of other entries have no
   * key-values. Default: all entries.
   */
  readonly awaitedIndexes?: ReadonlySet<number>;
  /**
   * The maximum bytes of key-values that the batch reads for its responses. Key-values beyond this limit are
   * left unread. Default: no limit.
   */
  readonly responseBytesMax?: number | undefined;
  /**
   * The bytes of key-values in unsent responses of earlier batches. A high number reduces this batch's
   * response budget.
   */
  readonly unsentResponseBytes?: number | undefined;
  /**
   * If set, the changes of a large entry are written in several RocksDB batches (steps). Members may use
   * different settings, because steps don't change the result.
   */
  readonly steps?: ApplySteps | undefined;
}

export interface ApplySteps {
  /** The maximum memory for the changes of one step, which is one RocksDB batch of a large entry. */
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
  /** The values that puts with `ignore_value` have written again: the key and size of each. */
  readonly keptValues: readonly RewrittenValue[];
}

export interface ApplyResult {
  /** The outcomes in order: one list for each entry of the batch, with one outcome for each command. */
  readonly outcomes: readonly (readonly CommandOutcome[])[];
  /**
   * The work that each command has caused, keyed by the command's outcome. A command is listed only if a
   * client waits for it, and if it was expensive or rewrote a value by `ignore_value`.
   */
  readonly costs: ReadonlyMap<CommandOutcome, CommandCost> | undefined;
  /**
   * True if a large entry was written in several RocksDB batches (steps). Then `events` and `supersededRows`
   * must not be used.
   */
  readonly hasSteps: boolean;
  /**
   * All key changes of the batch, ordered by (main, sub) revision. The events of a bulk deletion are decoded
   * anew at each access.
   */
  readonly events: readonly Event[];
  /**
   * For each of `events`, the row of the key's previous version in the column `latest`. The array is empty
   * after a bulk deletion.
   */
  readonly supersededRows: readonly (Uint8Array | undefined)[];
  /** The numbers of puts and deletes in the batch. */
  readonly counts: ChangeCounts;
  /**
   * A few key prefixes, as binary strings. Each changed key starts with one of them. Reading this list is
   * cheaper than reading `events`.
   */
  readonly changedPrefixes: readonly string[];
  /** All lease changes, in order. Changes to the keys of a lease are in `events`, not here. */
  readonly leases: readonly LeaseChange[];
  /**
   * The effect hash (the running hash of all applied changes) after each newly applied entry. The last hash
   * belongs to the new position.
   */
  readonly effectHashes: readonly number[];
  /** The membership after the batch, if the batch had a membership command. */
  readonly membership: Membership | undefined;
}

/**
 * How far the log is applied to the state. The column `meta` stores this position, in the same batch as the
 * changes.
 */
export interface AppliedPosition {
  readonly index: number;
  readonly term: number;
  readonly revision: Revision;
  /** The compact revision: reads below it fail. It is -1 before the first compaction. */
  readonly compactRevision: Revision;
  /** A hash chain over the effects of every entry: equal on all members at the same index. */
  readonly effectHash: number;
}

/** The status of the store: its size, alarms, authentication and quota work. */
export interface StoreCondition {
  /**
   * The bytes of all keys and values, which the storage quota limits. The number differs between members,
   * because each member splits events into rows differently and compacts physically at its own pace.
   */
  readonly storedBytes: number;
  /** The active alarms by type and member. Equal on every member at the same index. */
  readonly alarms: readonly Alarm[];
  /** Users must log in. Equal on every member at the same index. */
  readonly isAuthEnabled: boolean;
  /** A number that grows with every change of the auth state: see `authVersionOf`. */
  readonly authVersion: number;
  /**
   * Set while a prefix has a quota whose usage is not completely measured yet. The leader must then propose
   * "count" commands, each of which measures some of the prefix's keys.
   */
  readonly isCountingQuotas?: true;
  /**
   * The revision up to which the store should be compacted, to free enough history of a prefix. Set only
   * while the old revisions under a prefix are close to the history limit of the prefix's quota.
   */
  readonly reliefRevision?: Revision;
}

/** A read that doesn't go through the log. */
export type ReadCommand = ReadOfKind & {
  /** Set for the requests of clients while authentication is on. */
  readonly caller?: Caller;
};

/** A read without its caller. */
export type ReadOfKind =
  | { readonly kind: "range"; readonly request: RangeRequest }
  /**
   * One page of a longer range. The response has no count, because every page would have to count the rest of
   * the range again.
   */
  | { readonly kind: "page"; readonly request: RangeRequest }
  /** Reads the first part of a range, as much as the read budget allows. */
  | { readonly kind: "slice"; readonly request: RangeRequest }
  /** Only validates a range request. The key-values are read later, while the response is sent. */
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
  /** A checksum of the quotas: the sum of `liveQuotaDigest` over all of them. */
  readonly quotaDigest: number;
}

export interface LeasesResponse {
  readonly revision: Revision;
  readonly ids: readonly LeaseId[];
}

export type ReadOutcome =
  /**
   * The response to a range request. If only a part of the range was read, `next` is the key at which the
   * rest starts.
   */
  | {
      readonly ok: true;
      readonly kind: "range";
      readonly response: RangeResponse;
      readonly next?: Uint8Array;
    }
  /**
   * A range that is not sorted by key, and must be read in several steps. `run` is the unfinished read: the
   * caller must call its `step` until it returns a result, and then close it.
   */
  | { readonly ok: true; readonly kind: "sorted-range"; readonly run: SortedRange }
  /**
   * A read-only transaction whose ranges exceed the read budget. `run` is the unfinished read: the caller
   * must call its `step` until it returns a result, and then close it.
   */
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
