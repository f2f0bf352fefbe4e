import { etcdserverpb, wireId, type OfferRequest } from "@quorate/protocol";
import { toBytes, type Bytes } from "../values/bytes";
import { TTL_OPTIONS, type TimeToLiveOptions } from "./expiring-leases";
import { toExplicitRange, toKeyRange, type KeyRange } from "../values/key-range";
import {
  adviceFor,
  BOOLEAN,
  ID,
  LIMIT,
  oneOf,
  REVISION,
  type Option,
  type OptionsOf,
} from "../calls/options";

export type SortTarget = "key" | "version" | "create" | "mod" | "value";

/** An option for the revision that a key must have for a write to happen. */
export const EXPECTED_REVISION: Option<number> = {
  ...REVISION,
  ifUndefined: "give a whole number, or leave it out to delete any version",
};

export const READ_OPTIONS = {
  /** Reads the state at this revision. Default: the current one. */
  revision: REVISION,
  /** Reads one member's state without a quorum. That is faster, but the data may be stale. */
  serializable: BOOLEAN,
};
export type ReadOptions = OptionsOf<typeof READ_OPTIONS>;

export const RANGE_OPTIONS = {
  ...READ_OPTIONS,
  /** The maximum number of key-values to return. Default: no limit. */
  limit: LIMIT,
  /** Returns only the keys, without their values. */
  keysOnly: BOOLEAN,
  /** Returns only the number of keys. */
  countOnly: BOOLEAN,
  /** The field to sort by. Default: by key, ascending. */
  sortBy: oneOf<SortTarget>("key", "version", "create", "mod", "value"),
  order: oneOf("ascending", "descending"),
  /**
   * This option and the next three return only keys whose revisions lie within the given inclusive bounds.
   * Default: no bounds.
   */
  minModRevision: REVISION,
  maxModRevision: REVISION,
  minCreateRevision: REVISION,
  maxCreateRevision: REVISION,
};
export type RangeOptions = ReadOptions & OptionsOf<typeof RANGE_OPTIONS>;

/**
 * The key of an internal option of a range request. It marks the request as a queue worker's search for jobs,
 * so that the leader offers different jobs to different workers. The key is a symbol, so that applications
 * can't set this option.
 */
export const OFFER = Symbol("offer");

export interface OfferOptions {
  readonly [OFFER]?: OfferRequest;
}

export const PUT_OPTIONS = {
  /**
   * The lease to attach the key to. The key is deleted when the lease ends. Default: no lease, also if the
   * key had one.
   */
  lease: ID,
  /** Also returns the replaced version. */
  previous: BOOLEAN,
  /** Keeps the value of the key, which must exist. The given value must be empty. */
  ignoreValue: BOOLEAN,
  /** Keeps the lease of the key, which must exist. `lease` must not be given. */
  ignoreLease: BOOLEAN,
};
export type PutOptions = OptionsOf<typeof PUT_OPTIONS>;

export const CREATE_OPTIONS = {
  ...TTL_OPTIONS,
  /** The lease to attach the key to. */
  lease: ID,
};
/** The options of `create` and `update`. */
export type CreateOptions = TimeToLiveOptions & OptionsOf<typeof CREATE_OPTIONS>;

export const DELETE_OPTIONS = {
  /** Also returns the deleted versions. */
  previous: BOOLEAN,
};
export type DeleteOptions = OptionsOf<typeof DELETE_OPTIONS>;

export const IF_REVISION_OPTIONS = {
  /**
   * Deletes the key only if this is the revision of its last change. `undefined` is rejected, so that the
   * delete doesn't become unconditional by mistake.
   */
  revision: EXPECTED_REVISION,
};

/** Hints for the error message when a write is given an option that it doesn't have. */
export const WRITE_ADVICE = {
  ...adviceFor(
    ["revision", "modRevision", "version", "prevValue", "prevExist", "previousSeq", "ifMatch"],
    "For a condition, use create, update, delete(key, { revision }), or txn().if.",
  ),
  prefix: "Give prefix(p) to deleteRange.",
};
/** Hints for the error message when a read is given an option that it doesn't have. */
export const READ_ADVICE = { prefix: "Give prefix(p) in place of a key, to range, list or watch." };

export type RangeRequest = etcdserverpb.RangeRequest.$Properties;
export type PutRequest = etcdserverpb.PutRequest.$Properties;
export type DeleteRangeRequest = etcdserverpb.DeleteRangeRequest.$Properties;

const { SortOrder, SortTarget: Target } = etcdserverpb.RangeRequest;

const SORT_TARGETS = {
  key: Target.KEY,
  version: Target.VERSION,
  create: Target.CREATE,
  mod: Target.MOD,
  value: Target.VALUE,
} satisfies Record<SortTarget, number>;

export function rangeRequest(range: Bytes | KeyRange, options: RangeOptions): RangeRequest {
  return {
    ...toKeyFields(range),
    limit: options.limit === Infinity ? 0 : (options.limit ?? 0),
    revision: options.revision ?? 0,
    sortOrder: sortOrderOf(options),
    sortTarget: SORT_TARGETS[options.sortBy ?? "key"],
    serializable: options.serializable ?? false,
    keysOnly: options.keysOnly ?? false,
    countOnly: options.countOnly ?? false,
    minModRevision: options.minModRevision ?? 0,
    maxModRevision: options.maxModRevision ?? 0,
    minCreateRevision: options.minCreateRevision ?? 0,
    maxCreateRevision: options.maxCreateRevision ?? 0,
  };
}

export function putRequest(key: Bytes, value: Bytes, options: PutOptions): PutRequest {
  return {
    key: toBytes(key, "key"),
    value: toBytes(value),
    lease: wireId(options.lease ?? 0n),
    prevKv: options.previous ?? false,
    ignoreValue: options.ignoreValue ?? false,
    ignoreLease: options.ignoreLease ?? false,
  };
}

export function deleteRangeRequest(range: Bytes | KeyRange, options: DeleteOptions): DeleteRangeRequest {
  return { ...toKeyFields(toExplicitRange(range, "delete")), prevKv: options.previous ?? false };
}

/**
 * Converts a range to the key fields of a request. To etcd a present but empty `range_end` means "no upper
 * bound", so a single key must omit the field.
 */
export function toKeyFields(range: Bytes | KeyRange): { key: Uint8Array; rangeEnd?: Uint8Array } {
  const { start, end } = toKeyRange(range);
  return end === undefined ? { key: start } : { key: start, rangeEnd: end };
}

function sortOrderOf(options: RangeOptions): etcdserverpb.RangeRequest.SortOrder {
  if (options.order === "descending") return SortOrder.DESCEND;
  // Sorting by another field than the key needs an explicit order. Without one, etcd would apply the limit
  // first, and sort only the keys that remain.
  if (options.order === "ascending" || (options.sortBy ?? "key") !== "key") return SortOrder.ASCEND;
  return SortOrder.NONE;
}
