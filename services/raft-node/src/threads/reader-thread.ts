import { systemClock } from "@quorate/base";
import type { StateColumn } from "@quorate/state-machine";
import { DatabaseReadLock, loadEngine, SharedStoreReader } from "@quorate/storage-rocksdb";
import { ReaderActor, type ReaderOptions } from "../responses/reader-actor";
import { READER_CODECS } from "./applier-port";
import { runThread } from "./thread-main";

/** The start data of the reader thread. */
export interface ReaderThreadData {
  /** The shared memory of the `DatabaseReadLock`, through which the applier gives access to its state. */
  readonly share: SharedArrayBuffer;
  readonly options: ReaderOptions;
}

void runThread(READER_CODECS, ({ share: readLockMemory, options }: ReaderThreadData, reports) => {
  // Load RocksDB's native library now, because an upgrade may replace its files before the first read.
  loadEngine();
  const store = new SharedStoreReader<StateColumn>(new DatabaseReadLock(readLockMemory));
  const actor = new ReaderActor(options, {
    read: (work) => store.read(work),
    reports,
    clock: systemClock,
  });
  return Promise.resolve({ actor, started: {}, close: () => Promise.resolve() });
});
