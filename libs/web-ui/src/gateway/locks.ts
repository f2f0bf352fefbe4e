// A lock or an election is only keys `NAME/LEASE`, with the lease in hexadecimal, and no member keeps a list of them.
import { bytesOfLatin1 } from "../values/latin1";
import { contenderName } from "../values/contenders";
import { coveredParts, isCovered, NO_END, prefixRange, type KeyRange } from "../values/key-ranges";
import { readLease, readLeaseIds } from "./cluster";
import { decodedKey } from "./keys";
import type { Rights } from "./rights";
import { call } from "./requests";

const SCANNED_KEYS_MAX = 2000;
const ASKED_LEASES_MAX = 200;
const QUEUES_MAX = 50;
const CONTENDERS_MAX = 10;
const RANGES_MAX = 20;
const LEASES_AT_ONCE = 4;
const LARGE_SEARCH_EVERY_MS = 30_000;

export interface Search {
  readonly names: readonly string[];
  /** False if there may be more. */
  readonly isWhole: boolean;
}

export interface Contender {
  readonly key: string;
  /** In hexadecimal. */
  readonly lease: string;
  readonly value: Uint8Array;
  readonly createRevision: number;
}

export interface Queue {
  readonly name: string;
  /** The holder, and the first of those who wait. */
  readonly contenders: readonly Contender[];
  readonly length: number;
}

interface RangeJson {
  readonly kvs?: readonly { key: string; value?: string; lease?: string; create_revision: string }[];
  readonly count?: string;
  readonly more?: boolean;
}

/** Finds the names of locks and elections, again and again, with little work for a large store. */
export class LockSearch {
  #large: { readonly found: Search; readonly at: number } | undefined;
  #ofLeases: Search | undefined;

  constructor(
    private readonly prefix: string,
    private readonly rights: Rights,
  ) {}

  async run(signal: AbortSignal): Promise<Search> {
    if (this.#large && performance.now() - this.#large.at < LARGE_SEARCH_EVERY_MS) return this.#large.found;
    const ofKeys = await searchKeys(this.prefix, this.rights.readable, signal);
    // A long list of leases is read only once. Without a leader, leases can't be read at all.
    if (!ofKeys.isWhole && this.rights.readsAll && this.#ofLeases?.isWhole !== false)
      this.#ofLeases = await searchLeases(signal).catch(() => undefined);
    const all = new Set([...ofKeys.names, ...(this.#ofLeases?.names ?? [])]);
    const names = [...all].filter((name) => `${name}/`.startsWith(this.prefix)).sort();
    const isWhole = (ofKeys.isWhole || this.#ofLeases?.isWhole === true) && names.length <= QUEUES_MAX;
    const found = { names: names.slice(0, QUEUES_MAX), isWhole };
    this.#large = ofKeys.isWhole ? undefined : { found, at: performance.now() };
    return found;
  }
}

/** Looks through the first keys below `prefix`. It asks only for what the user may read, so the audit log gets no refusals. */
async function searchKeys(
  prefix: string,
  readable: readonly KeyRange[],
  signal: AbortSignal,
): Promise<Search> {
  const ranges = coveredParts(prefixRange(prefix), readable);
  let names: string[] = [];
  let limit = SCANNED_KEYS_MAX;
  for (const range of ranges.slice(0, RANGES_MAX)) {
    const request = { ...jsonOf(range), limit, keys_only: true, serializable: true };
    const { kvs = [], more } = await call<RangeJson>("kv/range", request, { signal });
    names = names.concat(kvs.flatMap(({ key, lease = "0" }) => contenderName(decodedKey(key), lease) ?? []));
    limit -= kvs.length;
    if (more === true || limit === 0) return { names, isWhole: false };
  }
  return { names, isWhole: ranges.length <= RANGES_MAX };
}

/** Looks at the keys of the oldest and the newest leases. A store with many keys often has few leases. */
async function searchLeases(signal: AbortSignal): Promise<Search> {
  const all = await readLeaseIds(signal);
  const ids = all.filter((_, at) => at < ASKED_LEASES_MAX / 2 || at >= all.length - ASKED_LEASES_MAX / 2);
  const names: string[] = [];
  const askOn = async (): Promise<void> => {
    for (let id = ids.pop(); id !== undefined; id = ids.pop())
      for (const key of (await readLease(id, true, signal)).keys) {
        const name = contenderName(key, id);
        if (name !== undefined) names.push(name);
      }
  };
  await Promise.all(Array.from({ length: LEASES_AT_ONCE }, askOn));
  return { names, isWhole: all.length <= ASKED_LEASES_MAX };
}

/** Reads the queues as their contenders do: the key that was created first holds the lock. It needs no majority. */
export async function readQueues(
  names: readonly string[],
  readable: readonly KeyRange[],
  signal: AbortSignal,
): Promise<Queue[]> {
  const queues: Queue[] = [];
  for (const name of names) {
    const range = prefixRange(`${name}/`);
    // With a part of a queue, the page would name the wrong holder.
    if (!isCovered(range, readable)) continue;
    const request = {
      ...jsonOf(range),
      sort_target: "CREATE",
      sort_order: "ASCEND",
      limit: CONTENDERS_MAX,
      serializable: true,
    };
    const { kvs = [], count } = await call<RangeJson>("kv/range", request, { signal });
    const contenders = kvs.map(({ key, value = "", lease = "0", create_revision }) => ({
      key: decodedKey(key),
      lease: BigInt.asUintN(64, BigInt(lease)).toString(16),
      value: bytesOfLatin1(atob(value)),
      createRevision: Number(create_revision),
    }));
    if (kvs.length > 0) queues.push({ name, contenders, length: Number(count) });
  }
  return queues;
}

function jsonOf({ start, end }: KeyRange): object {
  return { key: btoa(start), range_end: btoa(end === NO_END ? "\0" : end) };
}
