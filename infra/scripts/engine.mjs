// Gives scripts the code with which the programs choose and compile RocksDB. The programs must be built.
import { createRequire } from "node:module";

export function engines() {
  return createRequire(import.meta.url)("../../libs/storage-rocksdb/dist/engine-file.bundle.js");
}
