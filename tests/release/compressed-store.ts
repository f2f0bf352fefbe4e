// `compressed-store DIRECTORY`: prints a hash of a store. A new store first gets enough rows to reach the levels that RocksDB compresses.
import { createHash } from "node:crypto";
import { existsSync } from "node:fs";
import { RocksKeyValueStore } from "@quorate/storage-rocksdb";

const ROWS = 10_000;

async function main(directory: string): Promise<void> {
  const isNew = !existsSync(directory);
  const memory = { cacheBytes: 2 ** 20, memtableBytes: 2 ** 19 };
  await using store = await RocksKeyValueStore.open({
    directory,
    columns: ["rows"],
    createIfMissing: true,
    ...memory,
  });
  const keys = Array.from({ length: ROWS }, (_, row) => createHash("sha1").update(`${row}`).digest());
  const batch = store.batch();
  for (const key of isNew ? keys : []) {
    batch.put("rows", key, Buffer.alloc(4000, key));
    batch.write({ sync: false });
  }
  const hash = createHash("sha256");
  for (const key of keys) hash.update(store.get("rows", key)!);
  console.log(hash.digest("hex"));
}

void main(process.argv[2]!);
