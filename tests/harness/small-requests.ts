import type { etcdserverpb as pb } from "@quorate/protocol";
import { etcdMethods } from "./etcd-client";
import { keyOf, type MemoryLoad } from "./memory-load";

const LARGE = { prefix: "costly/large/", keys: 120, valueBytes: 1_000_000 };
const CALLERS = 250;

/** Requests of a few hundred bytes that make a store read, write or return very much data. */
export class SmallRequests {
  constructor(private readonly load: MemoryLoad) {}

  writeLargeKeys(): Promise<void> {
    return this.load.write(LARGE.prefix, LARGE.keys, LARGE.valueBytes, 4);
  }

  /** Sends many concurrent puts with `ignore_value`, each of which rewrites a large value. */
  keepValue(): Promise<unknown> {
    return concurrently(CALLERS, () =>
      this.load.call(etcdMethods.put, { key: keyOf(LARGE.prefix, 0), ignoreValue: true }),
    );
  }

  /**
   * Sends many concurrent transactions that create a key or else read it, as Kubernetes and every lock do.
   *
   * @returns The sizes of the values in the responses.
   */
  createElseGet(): Promise<number[]> {
    const key = keyOf(LARGE.prefix, 0);
    const txn = {
      compare: [{ key, target: 1, createRevision: 0 }],
      success: [{ requestPut: { key } }],
      failure: [{ requestRange: { key } }],
    };
    return concurrently(
      CALLERS,
      async () =>
        (await this.load.call(etcdMethods.txn, txn)).responses[0]!.responseRange!.kvs![0]!.value!.length,
    );
  }

  /** One transaction gives all large keys a new lease. */
  async changeLease(): Promise<unknown> {
    const { ID: lease } = await this.load.call(etcdMethods.leaseGrant, { TTL: 3600 });
    const success = Array.from({ length: LARGE.keys }, (_, index) => ({
      requestPut: { key: keyOf(LARGE.prefix, index), ignoreValue: true, lease },
    }));
    return this.load.call(etcdMethods.txn, { success });
  }

  listLargeKeys(): Promise<pb.RangeResponse> {
    return this.load.call(etcdMethods.range, {
      key: keyOf(LARGE.prefix, 0),
      rangeEnd: keyOf(LARGE.prefix, LARGE.keys),
    });
  }
}

function concurrently<Result>(callers: number, call: () => Promise<Result>): Promise<Result[]> {
  return Promise.all(Array.from({ length: callers }, call));
}
