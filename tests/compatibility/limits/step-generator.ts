import { randomChance, randomInteger, randomPick, type Prng } from "@quorate/base";
import Long from "long";
import { KEY_BYTES_MAX } from "@quorate/mvcc";
import { etcdserverpb } from "@quorate/protocol";

import type { Outcome } from "../etcd/outcome";
import { everyOf, prefixEnd, RequestGenerator, type KvRequest } from "../etcd/request-generator";
import { etcdMethods } from "../../harness/etcd-client";
import { BorderNumbers } from "./boundary-numbers";
import { limitNamed } from "./product-limits";
import {
  atOnce,
  filled,
  manyKeys,
  oneByOne,
  OPERATIONS_MAX,
  prefixOf,
  put,
  watchers,
  type Step,
} from "./steps";

export const stepClasses = [
  "one key",
  "many small puts at once",
  "few large puts at once",
  "a transaction with many operations",
  "a transaction with much data",
  "many keys of a prefix",
  "much data under a prefix",
  "keys of a lease",
  "many leases",
  "numbers at the end of their type",
  "compaction",
  "many watchers",
  "a watch of the past",
  "everyday requests",
] as const;
export type StepClass = (typeof stepClasses)[number];

const REQUEST_BYTES_MAX = limitNamed("DEFAULT_MAX_REQUEST_BYTES");
const REQUEST_OVERHEAD_MAX = limitNamed("PROPOSAL_OVERHEAD_BYTES");
/** Concurrent calls with large data. */
const LARGE_AT_ONCE = 8;

const { SortOrder, SortTarget } = etcdserverpb.RangeRequest;

/** Draws the steps of a class from a seed. */
export class StepGenerator {
  readonly #prng: Prng;
  readonly #numbers: BorderNumbers;
  readonly #everyday: RequestGenerator;
  #names = 0;
  #revision = 1;
  #compacted = 0;

  /** @param bytesMax The most data that one step may write. */
  constructor(
    prng: Prng,
    private readonly bytesMax: number,
  ) {
    this.#prng = prng;
    this.#numbers = new BorderNumbers(prng);
    this.#everyday = new RequestGenerator(prng);
  }

  /** Tells the generator the response to a request, so that it knows the revisions that exist. */
  readonly learn = ({ method, request }: KvRequest, outcome: Outcome): void => {
    if (outcome.kind === "error") return;
    this.#revision = Math.max(this.#revision, outcome.revision);
    this.#everyday.reached(outcome.revision);
    if (method !== "compact") return;
    this.#compacted = Math.max(this.#compacted, Number(request.revision));
    this.#everyday.compacted(Number(request.revision));
  };

  next(stepClass: StepClass): readonly Step[] {
    return this.#classes
      [stepClass]()
      .map((step) => ({ ...step, requests: step.requests.filter(isDecidable) }));
  }

  readonly #classes: Readonly<Record<StepClass, () => readonly Step[]>> = {
    "one key": () => {
      const key = this.#key(this.#numbers.bytes(0, REQUEST_BYTES_MAX));
      const value = this.#fittingValue(key);
      const requests: KvRequest[] = [
        put({ key, value }),
        { method: "range", request: { key } },
        put({ key, value: this.#fittingValue(key), prevKv: this.#chance(0.5) }),
        { method: "range", request: { ...this.#around(key), keysOnly: this.#chance(0.5), limit: 3 } },
        { method: "deleteRange", request: { key, prevKv: this.#chance(0.5) } },
        put({ key, value: filled(1) }),
      ];
      return oneByOne(requests.slice(0, randomInteger(this.#prng, 1, requests.length)));
    },
    "many small puts at once": () => {
      const name = this.#name();
      const length = this.#numbers.bytes(0, 256);
      const count = this.#numbers.count(1, 2000);
      return [
        atOnce(
          Array.from({ length: count }, (_, at) =>
            put({ key: Buffer.from(`${name}${at}`), value: filled(length) }),
          ),
        ),
      ];
    },
    "few large puts at once": () => {
      const count = randomInteger(this.#prng, 2, LARGE_AT_ONCE);
      const puts = Array.from({ length: count }, () => {
        const key = this.#key(this.#numbers.bytes(0, REQUEST_BYTES_MAX / count));
        return put({ key, value: this.#fittingValue(key) });
      });
      const small = Array.from({ length: 60 }, () => put({ key: this.#key(12), value: filled(10) }));
      return [atOnce([...puts, ...small])];
    },
    "a transaction with many operations": () => {
      const count = this.#numbers.count(1, OPERATIONS_MAX + 2);
      const value = filled(Math.floor(this.#numbers.bytes(0, REQUEST_BYTES_MAX) / count));
      const name = this.#name();
      const key = (at: number): Uint8Array => Buffer.from(`${name}${at}`);
      const operations = Array.from({ length: count }, (_, at) => ({ requestPut: { key: key(at), value } }));
      const compare = operations.map(({ requestPut }) => ({
        key: requestPut.key,
        version: 0,
        target: 0,
        result: 0,
      }));
      const reads = operations.map(({ requestPut }) => ({ requestRange: { key: requestPut.key } }));
      return oneByOne([
        { method: "txn", request: { compare, success: operations } },
        { method: "txn", request: { compare, success: operations, failure: reads } },
        {
          method: "txn",
          request: { success: [{ requestDeleteRange: { ...prefixOf(name), prevKv: true } }] },
        },
      ]);
    },
    "a transaction with much data": () => {
      const count = randomInteger(this.#prng, 1, 12);
      const total = this.#numbers.bytes(count, REQUEST_BYTES_MAX);
      const success = Array.from({ length: count }, () => {
        const length = Math.floor(total / count);
        const key = this.#key(randomInteger(this.#prng, 10, Math.max(10, length)));
        return { requestPut: { key, value: filled(Math.max(0, length - key.length)) } };
      });
      return oneByOne([{ method: "txn", request: { success } }]);
    },
    "many keys of a prefix": () => {
      const name = this.#name();
      const count = this.#numbers.count(1, 10_002);
      const length = this.#numbers.bytes(0, Math.min(REQUEST_BYTES_MAX / 256, this.bytesMax / count));
      const all = prefixOf(name);
      const sorted = {
        sortOrder: this.#pick(everyOf(SortOrder)),
        sortTarget: this.#pick(everyOf(SortTarget)),
      };
      const counted = { requestRange: { ...all, countOnly: true } };
      return oneByOne([
        ...manyKeys(name, count, filled(length)),
        { method: "range", request: { ...all, limit: this.#numbers.count(0, 10_002) } },
        { method: "range", request: { ...all, ...sorted, limit: this.#numbers.count(0, 10_002) } },
        { method: "txn", request: { success: Array.from({ length: OPERATIONS_MAX }, () => counted) } },
        { method: "deleteRange", request: { ...all, prevKv: this.#chance(0.5) } },
      ]);
    },
    "much data under a prefix": () => {
      const name = this.#name();
      const length = this.#numbers.bytes(this.bytesMax / 256, REQUEST_BYTES_MAX - 1024);
      const total = this.#numbers.bytes(this.bytesMax / 16, this.bytesMax);
      const puts = Array.from({ length: Math.ceil(total / length) }, (_, at) =>
        put({ key: Buffer.from(`${name}${at}`), value: filled(length) }),
      );
      const groups = Array.from({ length: Math.ceil(puts.length / LARGE_AT_ONCE) }, (_, at) =>
        atOnce(puts.slice(at * LARGE_AT_ONCE, (at + 1) * LARGE_AT_ONCE)),
      );
      const all = prefixOf(name);
      const newest = { sortOrder: SortOrder.DESCEND, sortTarget: SortTarget.MOD, limit: 1 };
      return [
        ...groups,
        ...oneByOne([
          { method: "range", request: { ...all, ...newest } },
          { method: "range", request: all },
          { method: "deleteRange", request: { ...all, prevKv: this.#chance(0.5) } },
        ]),
      ];
    },
    "keys of a lease": () => {
      const name = this.#name();
      const ID = randomInteger(this.#prng, 1_000, 1_000_000_000);
      const count = this.#numbers.count(1, 5000);
      return oneByOne([
        { method: "leaseGrant", request: { ID, TTL: 100_000 } },
        ...manyKeys(name, count, filled(1), ID),
        { method: "leaseRevoke", request: { ID } },
      ]);
    },
    "many leases": () => {
      const first = randomInteger(this.#prng, 1_000_000_001, 2_000_000_000);
      const ids = Array.from({ length: this.#numbers.count(1, 1100) }, (_, at) => first + at);
      return [
        atOnce(ids.map((ID) => ({ method: "leaseGrant", request: { ID, TTL: 100_000 } }))),
        atOnce(ids.map((ID) => ({ method: "leaseRevoke", request: { ID } }))),
      ];
    },
    "numbers at the end of their type": () => {
      const integer = (): ReturnType<BorderNumbers["integer"]> => this.#numbers.integer();
      const ID = integer() || 1;
      const key = Buffer.from(this.#name());
      const all = { key: Buffer.from("\0"), rangeEnd: Buffer.from("\0") };
      const requests: readonly KvRequest[] = [
        { method: "range", request: { ...all, limit: integer(), keysOnly: true } },
        { method: "range", request: { ...all, revision: integer(), countOnly: true } },
        { method: "range", request: { ...all, minModRevision: integer(), limit: 3 } },
        { method: "range", request: { ...all, maxModRevision: integer(), limit: 3 } },
        { method: "range", request: { ...all, minCreateRevision: integer(), limit: 3 } },
        { method: "range", request: { ...all, maxCreateRevision: integer(), limit: 3 } },
        // Without an id the server would draw one.
        { method: "leaseGrant", request: { ID, TTL: 100_000 } },
        put({ key, lease: ID }),
        { method: "leaseRevoke", request: { ID } },
        { method: "leaseGrant", request: { ID, TTL: integer() } },
        { method: "leaseRevoke", request: { ID } },
        put({ key, lease: ID }),
        {
          method: "txn",
          request: {
            compare: [{ key, target: 2, modRevision: integer(), result: this.#pick([0, 1, 2, 3]) }],
            success: [{ requestPut: { key, value: filled(1) } }],
          },
        },
      ];
      return oneByOne(requests);
    },
    compaction: () =>
      oneByOne([
        {
          method: "compact",
          request: {
            revision: this.#chance(0.3)
              ? this.#numbers.integer()
              : randomInteger(this.#prng, this.#compacted, this.#revision),
            physical: this.#chance(0.5),
          },
        },
      ]),
    "many watchers": () => {
      const key = Buffer.from(this.#name());
      const count = this.#numbers.count(1, 2000);
      const creations = Array.from({ length: count }, (_, at) => ({
        watchId: at + 1,
        key,
        prevKv: at % 2 === 0,
      }));
      return [watchers(creations, [put({ key, value: filled(this.#numbers.bytes(0, 4096)) }), put({ key })])];
    },
    "a watch of the past": () => {
      const startRevision = randomInteger(
        this.#prng,
        this.#compacted + 1,
        Math.max(this.#compacted + 1, this.#revision),
      );
      const all = { key: Buffer.from("\0"), rangeEnd: Buffer.from("\0"), startRevision };
      const creations = [
        { ...all, watchId: 1, fragment: true },
        { ...all, watchId: 2, prevKv: true },
      ];
      return [watchers(creations, [put({ key: Buffer.from(this.#name()) })])];
    },
    "everyday requests": () =>
      oneByOne(Array.from({ length: 30 }, () => withOneResponse(this.#everyday.next()))),
  };

  /** A key of this length, from bytes that rows store in different ways. Only short keys may repeat. */
  #key(wanted: number): Uint8Array {
    const length = Math.min(wanted, KEY_BYTES_MAX); // etcd would take a longer one
    const key = filled(length, this.#pick(["k", "k", "\0", "\xff"]));
    key.set(Buffer.from(this.#name()).subarray(0, length));
    return key;
  }

  /** A value that brings the put of `key` near a limit, mostly below the largest request. */
  #fittingValue(key: Uint8Array): Uint8Array {
    const rest = Math.max(1, REQUEST_BYTES_MAX - key.length - 64);
    const length = this.#numbers.bytes(0, this.#chance(0.05) ? REQUEST_BYTES_MAX : rest);
    // Half of the values count the key as part of the size.
    return filled(this.#chance(0.5) && length >= key.length ? length - key.length : length);
  }

  #around(key: Uint8Array): { key: Uint8Array; rangeEnd: Uint8Array } {
    return this.#chance(0.5) ? { key, rangeEnd: prefixEnd(key) } : { key, rangeEnd: Buffer.from("\0") };
  }

  #name(): string {
    this.#names += 1;
    return `${this.#names}/`;
  }

  #pick<T>(items: readonly T[]): T {
    return randomPick(this.#prng, items);
  }

  #chance(chance: number): boolean {
    return randomChance(this.#prng, chance);
  }
}

/**
 * Whether etcd's response is the only right one. A member that lags behind may answer a transaction without
 * operations. etcd also adds a few bytes to a request before it checks the size, and their number varies.
 */
function isDecidable({ method, request }: KvRequest): boolean {
  if (method === "txn" && (request.success ?? []).length + (request.failure ?? []).length === 0) return false;
  const { length } = etcdMethods[method].encode(request);
  return length <= REQUEST_BYTES_MAX - REQUEST_OVERHEAD_MAX || length > REQUEST_BYTES_MAX;
}

/**
 * Removes fields that allow several right answers. A lagging member may answer serializable reads. Keys with
 * equal values may come in any order, which the comparison can't allow for when the values are missing.
 */
function withOneResponse<T>(request: T): T {
  if (Array.isArray(request)) return request.map(withOneResponse) as T;
  if (
    request === null ||
    typeof request !== "object" ||
    request instanceof Uint8Array ||
    Long.isLong(request)
  )
    return request;
  const sortsByValue = "sortTarget" in request && request.sortTarget === SortTarget.VALUE;
  const leftOut = ["serializable", ...(sortsByValue ? ["keysOnly"] : [])];
  const fields = Object.entries(request).filter(([name]) => !leftOut.includes(name));
  return Object.fromEntries(fields.map(([name, field]) => [name, withOneResponse(field)])) as T;
}
