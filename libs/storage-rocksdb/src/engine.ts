import type * as binding from "@nxtedition/rocksdb/binding";
import { engineErrorOf } from "./native-errors";

let loaded: typeof binding | undefined;

/**
 * Returns RocksDB's binding. It is loaded at its first use, so commands without a database also run where the system's libraries are
 * too old for it.
 *
 * @throws {StorageOpenError} It can't be loaded.
 */
export function engine(): typeof binding {
  try {
    // eslint-disable-next-line @typescript-eslint/no-require-imports -- `import()` is asynchronous
    return (loaded ??= require("@nxtedition/rocksdb/binding") as typeof binding);
  } catch (cause) {
    throw engineErrorOf(cause);
  }
}
