// The interface that the job operations need from a key-value store. One implementation is in the client
// library, and another is in json-store.ts.

/** One version of a key. */
export interface StoredKey {
  readonly key: Uint8Array;
  /** The key, decoded as UTF-8. */
  readonly keyText: string;
  readonly value: Uint8Array;
  /** The value, decoded as UTF-8. */
  readonly text: string;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  /** The lease that the key is attached to, or 0. */
  readonly lease: bigint;
}

/** The keys from `start` (included) to `end` (excluded). Without `end`: only the key `start`. */
export interface KeyRange {
  readonly start: Uint8Array;
  readonly end?: Uint8Array | undefined;
}

/** A range request. Its fields mean what they mean in etcd. */
export interface Read extends KeyRange {
  readonly limit?: number;
  readonly keysOnly?: boolean;
  readonly countOnly?: boolean;
  /** Returns the last keys, the highest first. */
  readonly isDescending?: boolean;
  readonly minModRevision?: number;
  readonly maxModRevision?: number;
  readonly minCreateRevision?: number;
  readonly maxCreateRevision?: number;
}

/** The result of a {@link Read}. */
export interface Found {
  readonly keyValues: readonly StoredKey[];
  /** The total number of keys in the range, including keys that `limit` has cut off. */
  readonly count: number;
}

/**
 * An optimistic transaction. Its writes take effect atomically, and only if none of the keys that it read has
 * changed.
 */
export interface JobTransaction {
  get(key: string): Promise<StoredKey | undefined>;
  put(key: string, value: string | Uint8Array): void;
  delete(key: string): void;
}

export interface QueueStore {
  /**
   * Reads ranges at one revision.
   *
   * @param revision Default: the current revision, which the result reports.
   */
  read(
    reads: readonly Read[],
    revision?: number,
  ): Promise<{ readonly results: readonly Found[]; readonly revision: number }>;
  /** Runs a transaction, and calls `run` again after each conflict. */
  transact<T>(run: (tx: JobTransaction) => Promise<T>): Promise<T>;
  /** Returns whether a transaction was refused for the size of its request. */
  isTooLarge(error: unknown): boolean;
  /**
   * Copies a value to another key with the smallest possible request.
   *
   * @returns False if `from` has changed.
   */
  copy(from: StoredKey, to: string): Promise<boolean>;
}

/**
 * Reads key ranges. Depending on the implementation, all calls read at one pinned revision, or each call
 * reads at the current revision.
 */
export type ReadRanges = (reads: readonly Read[]) => Promise<readonly Found[]>;
