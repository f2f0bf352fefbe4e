import { randomChance, randomPick, seededPrng, type Prng } from "@quorate/base";
import type { etcdserverpb as pb } from "@quorate/wire";

import { etcdMethods, type CallError } from "./etcd-client";
import { keyOf, type MemoryLoad } from "./memory-load";

const LARGE = { prefix: "costly/large/", keys: 120, valueBytes: 1_000_000 };
const MANY = { prefix: "costly/many/", keys: 20_000, valueBytes: 500 };
const CALLERS = 250;

type Keys = typeof LARGE;

/** Requests of a few hundred bytes that make a store read, write or answer very much. */
export class SmallRequests {
  constructor(private readonly load: MemoryLoad) {}

  writeLargeKeys(): Promise<void> {
    return this.#write(LARGE);
  }

  keepValue(): Promise<unknown> {
    return atOnce(CALLERS, () =>
      this.load.call(etcdMethods.put, { key: keyOf(LARGE.prefix, 0), ignoreValue: true }),
    );
  }

  /** What Kubernetes and every lock send. @returns The sizes of the values in the answers. */
  createElseGet(): Promise<number[]> {
    const key = keyOf(LARGE.prefix, 0);
    const txn = {
      compare: [{ key, target: 1, createRevision: 0 }],
      success: [{ requestPut: { key } }],
      failure: [{ requestRange: { key } }],
    };
    return atOnce(
      CALLERS,
      async () =>
        (await this.load.call(etcdMethods.txn, txn)).responses[0]!.responseRange!.kvs![0]!.value!.length,
    );
  }

  /** One transaction gives all large keys a new lease. */
  async changeLease(): Promise<unknown> {
    const { ID: lease } = await this.load.call(etcdMethods.leaseGrant, { TTL: 3600 });
    const success = Array.from({ length: LARGE.keys }, (_, at) => ({
      requestPut: { key: keyOf(LARGE.prefix, at), ignoreValue: true, lease },
    }));
    return this.load.call(etcdMethods.txn, { success });
  }

  listLargeKeys(): Promise<pb.RangeResponse> {
    return this.load.call(etcdMethods.range, rangeOf(LARGE, LARGE.keys));
  }

  /** Sends random transactions, each alone over all keys of a kind, or many times at once over a few of them. */
  async sendRandom(seed: number, rounds: number, sending: (what: string) => void): Promise<void> {
    const prng = seededPrng(seed);
    await this.#write(MANY);
    for (let round = 0; round < rounds; round += 1) {
      const keys = randomPick(prng, [LARGE, MANY]);
      const callers = randomPick(prng, [1, CALLERS]);
      const count = callers === 1 ? keys.keys : Math.ceil(keys.keys / 120);
      const { header, ID } = await this.load.call(etcdMethods.leaseGrant, { TTL: 3600 });
      const txn = randomTxn(prng, { keys, count, revision: Number(header!.revision), lease: ID });
      const text = JSON.stringify(txn, (name, field: unknown) =>
        /^(key|rangeEnd|lease)$/.test(name) || !field ? undefined : field,
      );
      sending(`${callers} × ${count} of ${keys.prefix} ${text.slice(0, 300)}`);
      await atOnce(
        callers,
        async () => void (await this.load.call(etcdMethods.txn, txn).catch(unlessTimedOut)),
      );
      await this.load.call(etcdMethods.leaseRevoke, { ID });
      const left = await this.load.call(etcdMethods.range, { ...rangeOf(keys, keys.keys), countOnly: true });
      await this.#write({ ...keys, keys: keys.keys - Number(left.count) });
    }
  }

  #write({ prefix, keys, valueBytes }: Keys): Promise<void> {
    return this.load.write(prefix, keys, valueBytes, valueBytes > 100_000 ? 4 : 100);
  }
}

function randomTxn(
  prng: Prng,
  {
    keys,
    count,
    revision,
    lease,
  }: { keys: Keys; count: number; revision: number; lease: pb.PutRequest["lease"] },
): pb.TxnRequest.$Properties {
  const sometimes = () => randomChance(prng, 0.3);
  const all = rangeOf(keys, count);
  const read = () => ({
    requestRange: {
      ...all,
      limit: randomPick(prng, [0, 0, 1, count >> 1]),
      revision: sometimes() ? revision : 0,
      sortOrder: randomPick(prng, [0, 0, 1, 2]),
      sortTarget: randomPick(prng, [0, 0, 0, 1, 2, 3, 4]),
      serializable: sometimes(),
      keysOnly: sometimes(),
      countOnly: randomChance(prng, 0.1),
      ...(sometimes() && {
        minModRevision: 1,
        minCreateRevision: 1,
        maxModRevision: 2 * revision,
        maxCreateRevision: revision,
      }),
    },
  });
  const put = {
    ignoreValue: true,
    prevKv: sometimes(),
    ...(sometimes() ? { ignoreLease: true } : { lease }),
  };
  const writes = randomPick<pb.RequestOp.$Properties[]>(prng, [
    [],
    [{ requestDeleteRange: { ...all, prevKv: !sometimes() } }],
    Array.from({ length: Math.min(count, 120) }, (_, at) => ({
      requestPut: { ...put, key: keyOf(keys.prefix, at) },
    })),
  ]);
  const operations = [read(), ...writes, ...(sometimes() ? [read()] : [])];
  const branch = sometimes() ? [{ requestTxn: { success: operations } }] : operations;
  const compare = sometimes() ? [{ ...all, target: randomPick(prng, [0, 1, 2, 3, 4]), result: 3 }] : [];
  return { compare, success: branch, failure: branch };
}

/** The last calls of a flood may wait for longer than a server allows. */
function unlessTimedOut(error: CallError): void {
  if (error.text !== "etcdserver: request timed out") throw error;
}

function rangeOf({ prefix }: Keys, count: number): { key: Buffer; rangeEnd: Buffer } {
  return { key: keyOf(prefix, 0), rangeEnd: keyOf(prefix, count) };
}

function atOnce<Result>(callers: number, call: () => Promise<Result>): Promise<Result[]> {
  return Promise.all(Array.from({ length: callers }, call));
}
