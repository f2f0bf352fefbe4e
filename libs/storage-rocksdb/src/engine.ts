import type * as binding from "@nxtedition/rocksdb/binding";
import { engineFile } from "./engine-file";
import { toEngineLoadError } from "./native-errors";

let loaded: typeof binding | undefined;
let callCounter: Int32Array = new Int32Array(1);

/**
 * Counts this thread's calls of the engine in `cell`. Another thread can tell from it that a long job goes
 * on.
 */
export function countEngineCalls(cell: Int32Array): void {
  callCounter = cell;
}

/**
 * Returns RocksDB's binding. It is loaded at its first use, so commands without a database also run where the
 * system's libraries are too old for it.
 *
 * @throws {StorageOpenError} It can't be loaded.
 */
export function engine(): typeof binding {
  callCounter[0]! += 1;
  try {
    // eslint-disable-next-line @typescript-eslint/no-require-imports -- `import()` is asynchronous
    return (loaded ??= require(engineFile()) as typeof binding);
  } catch (cause) {
    throw toEngineLoadError(cause);
  }
}
