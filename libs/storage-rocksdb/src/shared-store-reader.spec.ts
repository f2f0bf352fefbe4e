import { decodeUtf8, utf8 } from "@quorate/base";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Worker } from "node:worker_threads";
import { CLOSED, DatabaseReadLock, OPEN } from "./database-read-lock";
import { RocksKeyValueStore } from "./rocks-key-value-store";
import { SharedStoreReader } from "./shared-store-reader";

const root = mkdtempSync(join(tmpdir(), "quorate-share-"));
afterAll(() => rmSync(root, { recursive: true, force: true }));

function open(directory: string, share: DatabaseReadLock): Promise<RocksKeyValueStore<"one">> {
  return RocksKeyValueStore.open({
    directory: join(root, directory),
    columns: ["one"],
    cacheBytes: 2 ** 20,
    memtableBytes: 2 ** 20,
    createIfMissing: true,
    readLock: share,
  });
}

function put(store: RocksKeyValueStore<"one">, key: string, value: string): void {
  const batch = store.batch();
  batch.put("one", utf8(key), utf8(value));
  batch.write({ sync: false });
}

describe("SharedStoreReader", () => {
  it("reads the owner's writes until the store is closed, and then from the next store", async () => {
    const share = new DatabaseReadLock();
    const reader = new SharedStoreReader<"one">(new DatabaseReadLock(share.memory));
    const read = (): string | undefined =>
      reader.read((store) => {
        const rows = store.scan("one", utf8("a"), undefined); // left open: the reader closes it
        return decodeUtf8(rows.next()!.value) + decodeUtf8(store.get("one", utf8("a"))!);
      });
    expect(read()).toBeUndefined();
    const first = await open("first", share);
    put(first, "a", "1");
    expect(read()).toBe("11");
    put(first, "a", "2");
    expect(read()).toBe("22");
    await first[Symbol.asyncDispose]();
    expect(read()).toBeUndefined();
    await using second = await open("second", share);
    put(second, "a", "3");
    expect(read()).toBe("33");
  });

  it("sets no time limit for a read, and stops waiting when the reader's thread has ended", () => {
    const share = new DatabaseReadLock();
    share.open(7n);
    share.enter();
    const limits: (number | undefined)[] = [];
    const wait = jest.spyOn(Atomics, "wait").mockImplementation((_words, _at, _value, limit) => {
      limits.push(limit);
      share.readerEnded();
      return "ok";
    });
    share.close();
    wait.mockRestore();
    expect(limits).toEqual([Number.POSITIVE_INFINITY]);
    share.readerEnded();
    expect(share.enter()).toBeUndefined();
  });

  it("keeps the owner from closing the store during a read", async () => {
    const share = new DatabaseReadLock();
    share.open(7n);
    expect(share.enter()).toEqual({ generation: 1, handle: 7n });
    // A reader that ends only once the owner waits for it: `notify` returns how many threads it has woken.
    const hasLeft = new Int32Array(new SharedArrayBuffer(4));
    const reader = `const { parentPort, workerData: { hasLeft, state } } = require("node:worker_threads");
      parentPort.postMessage("ready");
      while (Atomics.notify(state, 0) === 0);
      Atomics.store(hasLeft, 0, 1);
      Atomics.store(state, 0, ${OPEN});
      Atomics.notify(state, 0);`;
    const state = new Int32Array(share.memory, 0, 1);
    const worker = new Worker(reader, { eval: true, workerData: { hasLeft, state } });
    await once(worker, "message");
    share.close();
    const seen = [Atomics.load(hasLeft, 0), Atomics.load(state, 0)];
    await worker.terminate();
    expect(seen).toEqual([1, CLOSED]);
  });
});
