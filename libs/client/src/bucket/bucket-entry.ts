import type { KeyValue } from "../values/key-value";

/** A key of a bucket with its value. */
export interface BucketEntry<T> {
  /** Without the bucket's prefix. */
  readonly key: string;
  readonly value: T;
  /** The revision of the put that wrote this value. `update` takes it. */
  readonly revision: number;
  /** The revision of the put that created the key. */
  readonly createRevision: number;
  /** The number of puts since the key was created. */
  readonly version: number;
  /** The lease that the key is attached to, or 0. */
  readonly lease: bigint;
}

export function entryOf<T>(keyValue: KeyValue, value: T): BucketEntry<T> {
  const { keyText: key, modRevision: revision, createRevision, version, lease } = keyValue;
  return { key, value, revision, createRevision, version, lease };
}
