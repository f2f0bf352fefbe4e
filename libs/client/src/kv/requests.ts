import { etcdserverpb, wireId } from "@quorate/protocol";
import { bytesOf, type Bytes } from "../values/bytes";
import type { TimeToLiveOptions } from "./expiring-leases";
import { rangeOf, type KeyRange } from "../values/key-range";
import { wholeNumber } from "../values/whole-number";

export type SortTarget = "key" | "version" | "create" | "mod" | "value";

export interface ReadOptions {
  /** Reads the state at this revision. Default: the current one. */
  readonly revision?: number | undefined;
  /** Reads one member's state without a quorum. That is faster, but the data may be stale. */
  readonly serializable?: boolean | undefined;
}

export interface RangeOptions extends ReadOptions {
  /** The most key-values to return. Default: no limit. */
  readonly limit?: number | undefined;
  readonly keysOnly?: boolean | undefined;
  readonly countOnly?: boolean | undefined;
  /** Default: by key, ascending. */
  readonly sortBy?: SortTarget | undefined;
  readonly order?: "ascending" | "descending" | undefined;
  /** The bounds are inclusive. Default: none. */
  readonly minModRevision?: number | undefined;
  readonly maxModRevision?: number | undefined;
  readonly minCreateRevision?: number | undefined;
  readonly maxCreateRevision?: number | undefined;
}

export interface PutOptions {
  /** The lease to attach the key to. The key is deleted when the lease ends. Default: no lease, also if the key had one. */
  readonly lease?: bigint | undefined;
  /** Also returns the replaced version. */
  readonly previous?: boolean | undefined;
  /** Keeps the value of the key, which must exist. The given value must be empty. */
  readonly ignoreValue?: boolean | undefined;
  /** Keeps the lease of the key, which must exist. `lease` must not be given. */
  readonly ignoreLease?: boolean | undefined;
}

/** The options of `create` and `update`. */
export interface CreateOptions extends TimeToLiveOptions {
  /** The lease to attach the key to. Default: no lease. */
  readonly lease?: bigint | undefined;
}

export interface DeleteOptions {
  /** Also returns the deleted versions. */
  readonly previous?: boolean | undefined;
}

export type RangeRequest = etcdserverpb.RangeRequest.$Properties;
export type PutRequest = etcdserverpb.PutRequest.$Properties;
export type DeleteRangeRequest = etcdserverpb.DeleteRangeRequest.$Properties;

const { SortOrder, SortTarget: Target } = etcdserverpb.RangeRequest;

const TARGETS = {
  key: Target.KEY,
  version: Target.VERSION,
  create: Target.CREATE,
  mod: Target.MOD,
  value: Target.VALUE,
} satisfies Record<SortTarget, number>;

export function rangeRequest(range: Bytes | KeyRange, options: RangeOptions): RangeRequest {
  return {
    ...keysOf(range),
    limit: options.limit === Infinity ? 0 : wholeNumber("limit", options.limit),
    revision: wholeNumber("revision", options.revision),
    sortOrder: sortOrderOf(options),
    sortTarget: TARGETS[options.sortBy ?? "key"],
    serializable: options.serializable ?? false,
    keysOnly: options.keysOnly ?? false,
    countOnly: options.countOnly ?? false,
    minModRevision: wholeNumber("minModRevision", options.minModRevision),
    maxModRevision: wholeNumber("maxModRevision", options.maxModRevision),
    minCreateRevision: wholeNumber("minCreateRevision", options.minCreateRevision),
    maxCreateRevision: wholeNumber("maxCreateRevision", options.maxCreateRevision),
  };
}

export function putRequest(key: Bytes, value: Bytes, options: PutOptions): PutRequest {
  return {
    key: bytesOf(key, "key"),
    value: bytesOf(value),
    lease: wireId(options.lease ?? 0n),
    prevKv: options.previous ?? false,
    ignoreValue: options.ignoreValue ?? false,
    ignoreLease: options.ignoreLease ?? false,
  };
}

export function deleteRangeRequest(range: Bytes | KeyRange, options: DeleteOptions): DeleteRangeRequest {
  return { ...keysOf(range), prevKv: options.previous ?? false };
}

/** A present but empty `range_end` means "no upper bound" to etcd, so a single key must leave the field out. */
export function keysOf(range: Bytes | KeyRange): { key: Uint8Array; rangeEnd?: Uint8Array } {
  const { start, end } = rangeOf(range);
  return end === undefined ? { key: start } : { key: start, rangeEnd: end };
}

function sortOrderOf(options: RangeOptions): etcdserverpb.RangeRequest.SortOrder {
  if (options.order === "descending") return SortOrder.DESCEND;
  // Without an order, etcd applies the limit first and sorts by version, revision or value afterwards.
  if (options.order === "ascending" || (options.sortBy ?? "key") !== "key") return SortOrder.ASCEND;
  return SortOrder.NONE;
}
