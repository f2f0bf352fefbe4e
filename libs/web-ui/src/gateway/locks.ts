// Finds locks and elections by scanning keys and leases, because no member keeps a list of them. A lock or
// election consists only of keys of the form `NAME/LEASE`, with the lease id in hexadecimal.
import { latin1ToBytes } from "../values/latin1";
import { contenderName } from "../values/contenders";
import { coveredParts, isCovered, NO_END, prefixRange, type KeyRange } from "../values/key-ranges";
import { readLease, readLeaseIds } from "./cluster";
import { decodedKey } from "./keys";
import type { Rights } from "./rights";
import { call } from "./requests";

const SCANNED_KEYS_MAX = 2000;
const SCANNED_LEASES_MAX = 200;
const LISTED_LOCKS_MAX = 50;
const CONTENDERS_PER_LOCK_MAX = 10;
const SCANNED_RANGES_MAX = 20;
const LEASE_READ_CONCURRENCY = 4;
/** How long the result of a search for locks is reused if the store has too many keys to scan them all. */
const LARGE_STORE_SEARCH_INTERVAL_MS = 30_000;

export interface LockSearchResult {
  readonly names: readonly string[];
  /** False if there may be more locks than were found. */
  readonly isComplete: boolean;
}

/** A client that holds a lock or waits for it, or a candidate in an election. */
export interface Contender {
  readonly key: string;
  /** The id of the contender's lease, in hexadecimal. */
  readonly lease: string;
  readonly value: Uint8Array;
  readonly createRevision: number;
}

export interface LockQueue {
  readonly name: string;
  /** The holder of the lock, followed by the first few waiters. */
  readonly contenders: readonly Contender[];
  /** The total number of contenders, including those that `contenders` omits. */
  readonly length: number;
}

/** etcd's range response, in JSON. */
interface RangeJson {
  readonly kvs?: readonly { key: string; value?: string; lease?: string; create_revision: string }[];
  readonly count?: string;
  readonly more?: boolean;
}

/**
 * Finds the names of locks and elections. The search is run repeatedly, so in a large store it limits its
 * scans and caches their result.
 */
export class LockSearch {
  #cachedResult: { readonly result: LockSearchResult; readonly searchedAt: number } | undefined;
  #leaseScanResult: LockSearchResult | undefined;

  constructor(
    private readonly prefix: string,
    private readonly rights: Rights,
  ) {}

  async run(signal: AbortSignal): Promise<LockSearchResult> {
    if (
      this.#cachedResult &&
      performance.now() - this.#cachedResult.searchedAt < LARGE_STORE_SEARCH_INTERVAL_MS
    )
      return this.#cachedResult.result;
    const keyScanResult = await searchKeys(this.prefix, this.rights.readable, signal);
    // Scan the leases if the key scan was cut short. Don't repeat that scan if there were too many leases to
    // scan them all. Ignore a failure, because leases can't be read without a leader.
    if (!keyScanResult.isComplete && this.rights.readsAll && this.#leaseScanResult?.isComplete !== false)
      this.#leaseScanResult = await searchLeases(signal).catch(() => undefined);
    const allNames = new Set([...keyScanResult.names, ...(this.#leaseScanResult?.names ?? [])]);
    const names = [...allNames].filter((name) => `${name}/`.startsWith(this.prefix)).sort();
    const isComplete =
      (keyScanResult.isComplete || this.#leaseScanResult?.isComplete === true) &&
      names.length <= LISTED_LOCKS_MAX;
    const result = { names: names.slice(0, LISTED_LOCKS_MAX), isComplete };
    this.#cachedResult = keyScanResult.isComplete ? undefined : { result, searchedAt: performance.now() };
    return result;
  }
}

/**
 * Scans the first keys under `prefix` for locks. Requests only the ranges that the user may read, so that no
 * "permission denied" entries land in the audit log.
 */
async function searchKeys(
  prefix: string,
  readable: readonly KeyRange[],
  signal: AbortSignal,
): Promise<LockSearchResult> {
  const ranges = coveredParts(prefixRange(prefix), readable);
  let names: string[] = [];
  let remainingKeyLimit = SCANNED_KEYS_MAX;
  for (const range of ranges.slice(0, SCANNED_RANGES_MAX)) {
    const request = { ...rangeToJson(range), limit: remainingKeyLimit, keys_only: true, serializable: true };
    const { kvs = [], more } = await call<RangeJson>("kv/range", request, { signal });
    names = names.concat(kvs.flatMap(({ key, lease = "0" }) => contenderName(decodedKey(key), lease) ?? []));
    remainingKeyLimit -= kvs.length;
    if (more === true || remainingKeyLimit === 0) return { names, isComplete: false };
  }
  return { names, isComplete: ranges.length <= SCANNED_RANGES_MAX };
}

/**
 * Searches for locks among the keys of the oldest and the newest leases. This helps in a store with too many
 * keys to scan, because such a store often has few leases.
 */
async function searchLeases(signal: AbortSignal): Promise<LockSearchResult> {
  const allIds = await readLeaseIds(signal);
  const idsToScan = allIds.filter(
    (_, index) => index < SCANNED_LEASES_MAX / 2 || index >= allIds.length - SCANNED_LEASES_MAX / 2,
  );
  const names: string[] = [];
  const scanLeases = async (): Promise<void> => {
    for (let id = idsToScan.pop(); id !== undefined; id = idsToScan.pop())
      for (const key of (await readLease(id, true, signal)).keys) {
        const name = contenderName(key, id);
        if (name !== undefined) names.push(name);
      }
  };
  await Promise.all(Array.from({ length: LEASE_READ_CONCURRENCY }, scanLeases));
  return { names, isComplete: allIds.length <= SCANNED_LEASES_MAX };
}

/**
 * Reads the wait queues of locks, by the same rule that their contenders use: the key that was created first
 * holds the lock. The reads are serializable, so they need no quorum.
 */
export async function readQueues(
  names: readonly string[],
  readable: readonly KeyRange[],
  signal: AbortSignal,
): Promise<LockQueue[]> {
  const queues: LockQueue[] = [];
  for (const name of names) {
    const range = prefixRange(`${name}/`);
    // A queue that the user may read only in part is skipped, because it could show the wrong holder.
    if (!isCovered(range, readable)) continue;
    const request = {
      ...rangeToJson(range),
      sort_target: "CREATE",
      sort_order: "ASCEND",
      limit: CONTENDERS_PER_LOCK_MAX,
      serializable: true,
    };
    const { kvs = [], count } = await call<RangeJson>("kv/range", request, { signal });
    const contenders = kvs.map(({ key, value = "", lease = "0", create_revision }) => ({
      key: decodedKey(key),
      lease: BigInt.asUintN(64, BigInt(lease)).toString(16),
      value: latin1ToBytes(atob(value)),
      createRevision: Number(create_revision),
    }));
    if (kvs.length > 0) queues.push({ name, contenders, length: Number(count) });
  }
  return queues;
}

function rangeToJson({ start, end }: KeyRange): object {
  return { key: btoa(start), range_end: btoa(end === NO_END ? "\0" : end) };
}
