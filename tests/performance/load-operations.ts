import type { LoadTarget } from "./load-target";

/**
 * The measured operations. All but "lease-keepalive" use the keys of a fill. "txn-puts" is a transaction of
 * puts alone, and "list" a list of Kubernetes objects.
 */
export type Operation =
  | "put"
  | "get"
  | "get-serializable"
  | "range"
  | "txn"
  | "mixed"
  | "lease-keepalive"
  | "txn-puts"
  | "list"
  | "compare-and-set";

/** The keys of a range. */
export const RANGE_KEYS = { range: 1000, list: 500 };
/** The keys of a transaction. Those of "txn" are put and read by halves. */
export const TXN_OPERATIONS = 8;
const PUTS_OF_MIXED = 0.2;

/** Returns keys and values by their number. */
export interface LoadData {
  readonly keys: readonly Buffer[];
  value(random: number): Buffer;
  /** The caller's lease, if the operation needs one. */
  readonly lease: bigint | undefined;
  /** A key that only this caller writes, and its revision: 0 before the first write. */
  readonly own: { readonly key: Buffer; revision: number };
}

/** Returns whether the target supports the operation. */
export function offers(target: LoadTarget, operation: Operation): boolean {
  switch (operation) {
    case "put":
    case "get":
    case "mixed":
    case "compare-and-set":
      return true;
    case "get-serializable":
      return target.getSerializable !== undefined;
    case "range":
    case "list":
      return target.range !== undefined;
    case "txn":
    case "txn-puts":
      return target.txn !== undefined;
    case "lease-keepalive":
      return target.keepAlive !== undefined;
  }
}

/**
 * Makes one call and checks its response.
 *
 * @param random 32 random bits that choose the key, the value and, for "mixed", the call.
 * @throws The call failed, or the response doesn't match the store.
 */
export async function callOnce(
  target: LoadTarget,
  operation: Operation,
  data: LoadData,
  random: number,
): Promise<void> {
  const at = random % data.keys.length;
  const key = data.keys[at] as Buffer;
  switch (operation) {
    case "put":
      await target.put(key, data.value(random));
      return;
    case "compare-and-set":
      data.own.revision = await target.compareAndSet(data.own.key, data.value(random), data.own.revision);
      return;
    case "get":
      return expectAll(1, (await target.get(key)) ? 1 : 0, key);
    case "get-serializable":
      return expectAll(1, (await target.getSerializable?.(key)) === true ? 1 : 0, key);
    case "range":
    case "list": {
      const count = RANGE_KEYS[operation];
      const first = at % Math.max(1, data.keys.length - count);
      const end = data.keys[first + count] as Buffer;
      return expectAll(count, (await target.range?.(data.keys[first] as Buffer, end)) ?? 0, key);
    }
    case "txn":
    case "txn-puts": {
      const keys = Array.from(
        { length: TXN_OPERATIONS },
        (_, index) => data.keys[(at + index) % data.keys.length] as Buffer,
      );
      const puts = operation === "txn" ? TXN_OPERATIONS / 2 : TXN_OPERATIONS;
      const found = await target.txn?.(keys.slice(0, puts), data.value(random), keys.slice(puts));
      return expectAll(TXN_OPERATIONS - puts, found ?? 0, key);
    }
    case "mixed":
      return await callOnce(
        target,
        (random >>> 8) % 1000 < PUTS_OF_MIXED * 1000 ? "put" : "get",
        data,
        random,
      );
    case "lease-keepalive":
      await target.keepAlive?.(data.lease as bigint);
  }
}

function expectAll(wanted: number, found: number, key: Buffer): void {
  if (found === wanted) return;
  throw new Error(`${key.toString()}: ${found} of ${wanted} keys that were put came back`);
}
