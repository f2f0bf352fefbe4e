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
   * The mod revision of the key before this main revision; 0 if the key didn't exist. `prev_kv` is found
   * there.
   */
  readonly supersededRevision: Revision;
  /**
   * Size of the superseded version's row of `history`, key and value: the bytes that compaction will free. 0
   * if this change made no such row.
   */
  readonly historyBytes: number;
}

/** The event row that holds the value of a version. Its main revision is the mod revision of the version. */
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

/** "unknown" is an enum number that the API doesn't define. Validation refuses it. */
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
  /** Inclusive bounds; 0 means unset. */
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
 * The compared field and the given value. If the request sets another field of the union, the value is 0 or
 * empty.
 */
export type CompareTarget =
  | { readonly kind: "version" | "create" | "mod"; readonly operand: number }
  | { readonly kind: "lease"; readonly operand: LeaseId }
  | { readonly kind: "value"; readonly operand: Uint8Array };

export interface Compare extends KeyRange {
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

/** A version as `latest` and `history` hold it. */
export interface StoredVersion extends Omit<KeyValue, "value"> {
  readonly value: Uint8Array | UnreadValue;
}

/**
 * Key-values of a response that are too large for memory. They are read from the history while the response
 * is sent.
 */
export interface UnreadRange {
  /** Its revision is above 0. */
  readonly request: RangeRequest;
  /**
   * The keys that earlier operations of the same transaction have put or deleted. These keys are read at the
   * next revision.
   */
  readonly changed: readonly KeyRange[];
  /**
   * The versions of the changed keys that exist at this operation. It is set only if the transaction changes
   * a key twice, because then no revision has these versions.
   */
  readonly interim?: readonly StoredVersion[];
}

interface PartlyRead {
  /**
   * If this is set, the response lacks its key-values. The response to a range also lacks `more` and `count`.
   */
  readonly unread?: UnreadRange;
}

/** `revision` in each response is the revision in its header. */
export interface RangeResponse extends PartlyRead {
  readonly revision: Revision;
  readonly kvs: readonly KeyValue[];
  readonly more: boolean;
  readonly count: number;
}

export interface PutResponse extends PartlyRead {
  readonly revision: Revision;
  readonly prevKv: KeyValue | undefined;
}

export interface DeleteRangeResponse extends PartlyRead {
  readonly revision: Revision;
  readonly deleted: number;
  /** In key order. Empty unless the request asks for them. */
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
