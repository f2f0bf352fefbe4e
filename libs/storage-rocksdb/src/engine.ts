import type * as binding from "@nxtedition/rocksdb/binding";
import { engineFile } from "./engine-file";
import { toEngineLoadError } from "./native-errors";

let loadedBinding: typeof binding | undefined;
let callCounter: Int32Array = new Int32Array(1);

/**
 * Makes this thread count its calls of RocksDB in the shared counter `sharedCounter`. Another thread can
 * watch the counter to see that a long job still makes progress.
 */
export function countEngineCalls(sharedCounter: Int32Array): void {
  callCounter = sharedCounter;
}

/**
 * Returns RocksDB's binding. The binding is loaded on first use, so that commands without a database also run
 * where the system's libraries are too old for RocksDB.
 *
 * @throws {StorageOpenError} The binding can't be loaded.
 */
export function engine(): typeof binding {
  callCounter[0]! += 1;
  try {
    // eslint-disable-next-line @typescript-eslint/no-require-imports -- `import()` is asynchronous
    return (loadedBinding ??= require(engineFile()) as typeof binding);
  } catch (cause) {
    throw toEngineLoadError(cause);
  }
}
