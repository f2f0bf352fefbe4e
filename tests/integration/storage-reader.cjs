"use strict";
// One thread writes to a database while another one reads it without pause. After a while the database is
// closed in the given way: "reopen", "owner-dies" or "process-ends". The process must exit with code 7 and
// must not crash in native code.
const { isMainThread, parentPort, Worker, workerData } = require("node:worker_threads");
const { DatabaseReadLock, RocksKeyValueStore, SharedStoreReader } = require("@quorate/storage-rocksdb");

const READS = 50;
const REOPENINGS = 10;

function main([directory, way]) {
  const readLock = new DatabaseReadLock();
  process.on("exit", () => readLock.close());
  const start = (role) =>
    new Worker(__filename, { workerData: { role, directory, memory: readLock.memory } });
  const owner = start("owner");
  const reader = start("reader");
  reader.once("message", () => {
    if (way === "process-ends") process.exit(7);
    owner.postMessage(way);
  });
  owner.on("message", () => process.exit(7));
  owner.on("error", () => process.exit(7));
}

async function own({ directory, memory }) {
  const readLock = new DatabaseReadLock(memory);
  process.on("exit", () => readLock.close());
  const sizes = { cacheBytes: 1 << 20, memtableBytes: 1 << 20 };
  const open = () =>
    RocksKeyValueStore.open({ directory, columns: ["one"], createIfMissing: true, readLock, ...sizes });
  const fill = (store) => {
    const batch = store.batch();
    for (let key = 0; key < 2000; key += 1) batch.put("one", Buffer.from(`k${key}`), Buffer.alloc(100));
    batch.write({ sync: false });
  };
  let store = await open();
  fill(store);
  parentPort.on("message", async (way) => {
    if (way === "owner-dies") throw new Error("the owner dies");
    for (let time = 0; time < REOPENINGS; time += 1) {
      await store[Symbol.asyncDispose]();
      store = await open();
      fill(store);
    }
    await store[Symbol.asyncDispose]();
    parentPort.postMessage("reopened");
  });
}

function read({ memory }) {
  const reader = new SharedStoreReader(new DatabaseReadLock(memory));
  let reads = 0;
  const turn = () => {
    const rows = reader.read((store) => {
      const iterator = store.scan("one", Buffer.from("k"), undefined);
      let count = 0;
      while (iterator.next() !== undefined) count += 1;
      return count;
    });
    if (rows > 0 && (reads += 1) === READS) parentPort.postMessage("has read");
    setImmediate(turn);
  };
  turn();
}

if (isMainThread) main(process.argv.slice(2));
else if (workerData.role === "owner") void own(workerData);
else read(workerData);
