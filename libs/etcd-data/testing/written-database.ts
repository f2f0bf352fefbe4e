import { binaryString, binaryStringToBytes, concatBytes, copyBytes } from "@quorate/base";
import { DatabaseReader } from "../src/bbolt/database-reader";
import { DatabaseWriter } from "../src/bbolt/database-writer";
import { readFromMemory } from "../src/file/read-at";

/** Rows by bucket name. The names have one character per byte. */
export type Rows = Record<string, (readonly [key: Uint8Array, value: Uint8Array])[]>;

/** Creates a database in memory. The pages are small, so that few rows make a deep tree. */
export function writtenDatabase(rows: Rows, pageBytes = 1024): Uint8Array {
  const parts: { readonly offset: number; readonly bytes: Uint8Array }[] = [];
  const writer = new DatabaseWriter(
    { write: (offset, bytes) => void parts.push({ offset, bytes }) },
    { pageBytes },
  );
  for (const [name, bucket] of Object.entries(rows)) {
    writer.beginBucket(binaryStringToBytes(name));
    for (const [key, value] of bucket) writer.put(key, value);
  }
  const size = writer.end();
  const file = concatBytes(parts.sort((a, b) => a.offset - b.offset).map(({ bytes }) => bytes));
  if (file.length !== size) throw new RangeError(`The file has ${file.length} bytes, not ${size}`);
  return file;
}

export function readRows(file: Uint8Array): Rows {
  const reader = new DatabaseReader({ readAt: readFromMemory(file) });
  const buckets = [...reader.bucketNames()].map((name) => {
    const rows = [...reader.bucket(name)!.rows()];
    return [
      binaryString(name),
      rows.map(({ key, value }) => [copyBytes(key), copyBytes(value)] as const),
    ] as const;
  });
  // `fromEntries` also works for a bucket named "__proto__"; an assignment would lose it.
  return Object.fromEntries(buckets) as Rows;
}
