import { mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { decodeUtf8, utf8 } from "@quorate/base";
import { writtenDatabase } from "../../testing/written-database";
import { readFromMemory } from "../file/read-at";
import { ChangingDatabase } from "./changing-database";
import { DatabaseReader } from "./database-reader";
import { encodeMetaPage, readMeta } from "./meta-page";

const NAME = utf8("b");
const keyOf = (at: number): Uint8Array => utf8(`key ${String(2 * at).padStart(5, "0")}`);
const ROWS = 2000;

/** All transactions use the same pages, as if bbolt had reused them. */
function fileOf(value: string, transaction: number): Uint8Array {
  const file = writtenDatabase({
    b: Array.from({ length: ROWS }, (_, at) => [keyOf(at), utf8(value)] as const),
  });
  const meta = readMeta(readFromMemory(file));
  file.set(encodeMetaPage(1, { ...meta, transaction }), meta.pageBytes);
  return file;
}

describe("a bucket", () => {
  const bucket = new DatabaseReader({ readAt: readFromMemory(fileOf("v", 5)) }).bucket(NAME)!;

  it("is read from any key on, whether it exists or not", () => {
    for (let at = 0; at < ROWS; at += 0.5) {
      const [row] = bucket.rows(keyOf(at));
      expect(row && decodeUtf8(row.key)).toBe(at > ROWS - 1 ? undefined : decodeUtf8(keyOf(Math.ceil(at))));
    }
    expect([...bucket.rows(keyOf(700))]).toHaveLength(ROWS - 700);
    expect(decodeUtf8(bucket.lastKey()!)).toBe(decodeUtf8(keyOf(ROWS - 1)));
    expect([bucket.fractionBefore(utf8("a")), bucket.fractionBefore(utf8("z"))]).toEqual([0, 1]);
  });
});

describe("a database that changes while it is read", () => {
  const directory = mkdtempSync(join(tmpdir(), "changing-database-"));
  const path = join(directory, "db");
  afterAll(() => rmSync(directory, { recursive: true }));

  /** Returns the values that each attempt has seen. */
  function attemptsWith(change: () => void): string[] {
    writeFileSync(path, fileOf("old", 5));
    using database = new ChangingDatabase(path);
    const attempts: Set<string>[] = [];
    const readAll = (reader: DatabaseReader): void => {
      const values = new Set<string>();
      attempts.push(values);
      for (const { value } of reader.bucket(NAME)!.rows()) {
        if (attempts.length === 1 && values.size === 0) change();
        values.add(decodeUtf8(value));
      }
    };
    database.read(readAll);
    database.read(readAll);
    return attempts.map((values) => [...values].join());
  }

  it("never mixes the pages of two transactions", () => {
    expect(attemptsWith(() => writeFileSync(path, fileOf("new", 7)))).toEqual(["old", "new", "new"]);
  });

  it("is read to its end if it is replaced, and the next read has the new file", () => {
    const defragment = (): void => {
      writeFileSync(`${path}.tmp`, fileOf("new", 5));
      renameSync(`${path}.tmp`, path);
    };
    expect(attemptsWith(defragment)).toEqual(["old", "new"]);
  });
});
