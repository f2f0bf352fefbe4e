import type { Brand } from "@quorate/base";
import type { LeaseId } from "@quorate/lease";
import type { UnreadValue } from "./unread-value";

/**
 * The position of a change in the history of the store. A new store is at 1, and the first write gets 2.
 * Maximum 2^53-1.
 */
export type Revision = Brand<number, "Revision">;

export { NO_LEASE, type LeaseId } from "@quorate/lease";

export interface KeyValue {
  readonly key: Uint8Array;
  readonly createRevision: Revision;
  readonly modRevision: Revision;
  /** 1 at creation, and one more with each put. A key that is created again starts at 1. */
  readonly version: number;
  readonly value: Uint8Array;
  readonly lease: LeaseId;
}

/** One change, as watchers see it. `sub` numbers the changes of one main revision, from 0. */
export interface Event {
  readonly kind: "put" | "delete";
  readonly main: Revision;
  readonly sub: number;
  /** A delete has only `key` and `modRevision`; the other fields are 0 or empty. */
  readonly kv: KeyValue;
  /**
   * The mod revision that the key had before this main revision; 0 if the key didn't exist. The version with
   * this mod revision is the event's `prev_kv`.
   */
  readonly supersededRevision: Revision;
  /**
   * The size (key and value) of the `history` row that this change created for the superseded version.
   * Compaction will free these bytes. 0 if the change created no such row.
   */
  readonly historyBytes: number;
}

/**
 * Locates the event row that holds the large value of a version. The row's main revision isn't stored here,
 * because it equals the version's mod revision.
 */
export interface ValueLocation {
  readonly sub: number;
  /** Size of the row, key and value. 0: there is no such row, because the value is inline. */
  readonly rowBytes: number;
}

/**
 * The requested keys. Without `rangeEnd`: exactly `key`. If `rangeEnd` is empty or one zero byte: all keys
 * from `key` on. Otherwise key <= k < rangeEnd, which may be empty.
 */
export interface KeyRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array | undefined;
}

/**
 * A range request's sort order. "unknown" stands for an enum number that the API doesn't define, which
 * validation refuses.
 */
export type SortOrder = "none" | "ascend" | "descend" | "unknown";
export type SortTarget = "key" | "version" | "create" | "mod" | "value" | "unknown";

export interface RangeRequest extends KeyRange {
  /** 0 or negative: no limit. */
  readonly limit: number;
  /** 0 or negative: the current revision. */
  readonly revision: Revision;
  readonly sortOrder: SortOrder;
  readonly sortTarget: SortTarget;
  readonly serializable: boolean;
  readonly keysOnly: boolean;
  readonly countOnly: boolean;
  /**
   * This and the next three fields filter the keys by revision. The bounds are inclusive, and 0 means unset.
   */
  readonly minModRevision: Revision;
  readonly maxModRevision: Revision;
  readonly minCreateRevision: Revision;
  readonly maxCreateRevision: Revision;
}

export interface PutRequest {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly lease: LeaseId;
  readonly prevKv: boolean;
  readonly ignoreValue: boolean;
  readonly ignoreLease: boolean;
}

export interface DeleteRangeRequest extends KeyRange {
  readonly prevKv: boolean;
}

/**
 * The field that a transaction's compare checks, and the operand to compare it with. In protobuf, the operand
 * is a `oneof`. If a request sets the operand for another field than the one that it checks, the operand here
 * is 0 or empty.
 */
export type CompareTarget =
  | { readonly kind: "version" | "create" | "mod"; readonly operand: number }
  | { readonly kind: "lease"; readonly operand: LeaseId }
  | { readonly kind: "value"; readonly operand: Uint8Array };

export interface Compare extends KeyRange {
  /** The comparison operator, which etcd calls the "result". */
  readonly result: "equal" | "greater" | "less" | "not-equal";
  readonly target: CompareTarget;
}

export type RequestOp =
  | { readonly kind: "range"; readonly request: RangeRequest }
  | { readonly kind: "put"; readonly request: PutRequest }
  | { readonly kind: "delete-range"; readonly request: DeleteRangeRequest }
  | { readonly kind: "txn"; readonly request: TxnRequest }
  /** An operation without a request. Validation refuses it. */
  | { readonly kind: "none" };

export interface TxnRequest {
  readonly compare: readonly Compare[];
  readonly success: readonly RequestOp[];
  readonly failure: readonly RequestOp[];
}

/**
 * A version of a key, as stored in the `latest` and `history` columns. A large value may be only a reference
 * that hasn't been read yet.
 */
export interface StoredVersion extends Omit<KeyValue, "value"> {
  readonly value: Uint8Array | UnreadValue;
}

/**
 * Key-values of a response that are too large for memory. They are read from the history while the response
 * is sent.
 */
export interface UnreadRange {
  /** The range request to read. Its `revision` is always set (above 0). */
  readonly request: RangeRequest;
  /**
   * The keys that earlier operations of the same transaction have put or deleted. These keys are read at
   * `request.revision + 1`, the revision that the transaction created.
   */
  readonly changed: readonly KeyRange[];
  /**
   * The versions that the changed keys have at this point of the transaction. Set only if the transaction
   * changes a key twice, because such intermediate versions can't be read at any revision.
   */
  readonly interim?: readonly StoredVersion[];
}

interface ResponseWithUnreadRange {
  /**
   * If set, the response's key-values were too large for memory and must still be read from this range. A
   * range response then also lacks `more` and `count`.
   */
  readonly unread?: UnreadRange;
}

/**
 * The response to a range request. In this and the other responses, `revision` is the revision of etcd's
 * response header.
 */
export interface RangeResponse extends ResponseWithUnreadRange {
  readonly revision: Revision;
  readonly kvs: readonly KeyValue[];
  readonly more: boolean;
  readonly count: number;
}

export interface PutResponse extends ResponseWithUnreadRange {
  readonly revision: Revision;
  readonly prevKv: KeyValue | undefined;
}

export interface DeleteRangeResponse extends ResponseWithUnreadRange {
  readonly revision: Revision;
  readonly deleted: number;
  /** The deleted key-values, in key order. Empty unless the request sets `prevKv`. */
  readonly prevKvs: readonly KeyValue[];
}

export type ResponseOp =
  | { readonly kind: "range"; readonly response: RangeResponse }
  | { readonly kind: "put"; readonly response: PutResponse }
  | { readonly kind: "delete-range"; readonly response: DeleteRangeResponse }
  | { readonly kind: "txn"; readonly response: TxnResponse };

export interface TxnResponse {
  readonly revision: Revision;
  readonly succeeded: boolean;
  readonly responses: readonly ResponseOp[];
}
