// `compressed-store DIRECTORY`: prints a hash of a store. A new store first gets rows until some lie in a
// level that RocksDB compresses.
import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { RocksKeyValueStore } from "@quorate/storage-rocksdb";

const ROWS = 10_000;
const ROUNDS_MAX = 20;
const KEYS = Array.from({ length: ROWS }, (_, row) => createHash("sha1").update(`${row}`).digest());

function open(directory: string) {
  const memory = { cacheBytes: 2 ** 20, memtableBytes: 2 ** 19 };
  return RocksKeyValueStore.open({ directory, columns: ["rows"], createIfMissing: true, ...memory });
}

function hasCompressedTable(directory: string): boolean {
  return readdirSync(directory).some(
    (name) => name.endsWith(".sst") && readFileSync(join(directory, name)).includes("ZSTD"),
  );
}

async function writeRows(directory: string): Promise<void> {
  await using store = await open(directory);
  const batch = store.batch();
  for (const key of KEYS) {
    // Values that shrink to almost nothing would fit into the first level again, which is not compressed.
    const noise = createHash("shake128", { outputLength: 1000 }).update(key).digest();
    batch.put("rows", key, Buffer.alloc(4000, noise));
    batch.write({ sync: false });
  }
}

/**
 * RocksDB compacts in the background, and stops when it is closed. So a fast writer needs more rounds than a
 * slow one.
 */
async function fill(directory: string): Promise<void> {
  for (let round = 0; round < ROUNDS_MAX; round += 1) {
    await writeRows(directory);
    if (hasCompressedTable(directory)) return;
  }
  throw new Error(`no table is compressed after ${ROUNDS_MAX} rounds`);
}

async function main(directory: string): Promise<void> {
  if (!existsSync(directory)) await fill(directory);
  await using store = await open(directory);
  const hash = createHash("sha256");
  for (const key of KEYS) hash.update(store.get("rows", key)!);
  console.log(hash.digest("hex"));
}

void main(process.argv[2]!);
