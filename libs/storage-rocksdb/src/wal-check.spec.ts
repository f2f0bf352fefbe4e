import { utf8 } from "@quorate/base";
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { RocksKeyValueStore } from "./rocks-key-value-store";
import { checkWal } from "./wal-check";

const ROWS = 300;
const VALUE_BYTES = 700; // many records in a block, and some that cross blocks

// These are real files of the engine. A database copied while it is open looks like one after a kill.
describe("checkWal", () => {
  const root = mkdtempSync(join(tmpdir(), "quorate-wal-"));
  const written = join(root, "written");
  let copies = 0;

  beforeAll(async () => {
    const open = join(root, "open");
    await using store = await RocksKeyValueStore.open({
      directory: open,
      columns: ["log", "meta"],
      createIfMissing: true,
    });
    for (let row = 0; row < ROWS; row += 1) {
      const batch = store.batch();
      // Some large rows, so that there are records with several parts.
      batch.put("log", utf8(`row ${row}`), new Uint8Array(row % 50 === 49 ? 100_000 : VALUE_BYTES).fill(row));
      batch.write({ sync: true });
    }
    cpSync(open, written, { recursive: true });
  });
  afterAll(() => rmSync(root, { recursive: true, force: true }));

  /** Changes the write-ahead log in a copy of the database. */
  function corrupt(change: (log: Buffer) => Buffer): string {
    const copy = join(root, `copy-${(copies += 1)}`);
    cpSync(written, copy, { recursive: true });
    const [file] = readdirSync(copy).filter((name) => name.endsWith(".log"));
    writeFileSync(join(copy, file!), change(readFileSync(join(copy, file!))));
    return copy;
  }

  async function rowsLeft(directory: string): Promise<number> {
    await using store = await RocksKeyValueStore.open({ directory, columns: ["log", "meta"] });
    using rows = store.scan("log", new Uint8Array(0), undefined, { keysOnly: true });
    let count = 0;
    while (rows.next() !== undefined) count += 1;
    return count;
  }

  it("finds nothing in sound files, nor in a directory without logs", () => {
    expect(checkWal(written)).toEqual([]);
    expect(checkWal(mkdtempSync(join(root, "empty-")))).toEqual([]);
  });

  it.each([0.001, 0.1, 0.3, 0.5, 0.77, 0.95])(
    "reports a flipped bit at %d of the file as rot, since RocksDB silently drops all rows after it",
    async (where) => {
      const copy = corrupt((log) => {
        log[Math.floor(log.length * where)]! ^= 4;
        return log;
      });

      const [corruption, ...others] = checkWal(copy);
      expect(others).toEqual([]);
      expect(corruption).toMatchObject({ kind: "rot", file: expect.stringMatching(/^\d+\.log$/) as string });
      expect(corruption!.soundAfter).toBeGreaterThan(0);
      expect(await rowsLeft(copy)).toBeLessThan(ROWS);
    },
  );

  it("reports a block of zeros in the middle as rot, but not zeros at the end", () => {
    const zeroed = corrupt((log) => log.fill(0, 40_000, 50_000));
    const longer = corrupt((log) => Buffer.concat([log, Buffer.alloc(100_000)]));

    expect(checkWal(zeroed)).toMatchObject([{ kind: "rot" }]);
    expect(checkWal(longer)).toEqual([]);
  });

  it.each([1, 5, 100, 650])("reports a last record without its last %d bytes as torn", async (missing) => {
    const copy = corrupt((log) => log.subarray(0, log.length - missing));

    expect(checkWal(copy)).toMatchObject([{ kind: "torn", soundAfter: 0 }]);
    expect(await rowsLeft(copy)).toBe(ROWS - 1);
  });

  it("reports invalid data after the last record as torn", () => {
    const copy = corrupt((log) => Buffer.concat([log, Buffer.from("rubbish".repeat(20))]));

    expect(checkWal(copy)).toMatchObject([{ kind: "torn" }]);
  });

  it("can't find complete records that are missing at the end: the anchor does that", async () => {
    const [file] = readdirSync(written).filter((name) => name.endsWith(".log"));
    const log = readFileSync(join(written, file!));
    const record = 7 + log.readUInt16LE(4);
    const copy = corrupt((whole) => whole.subarray(0, record));

    expect(checkWal(copy)).toEqual([]);
    expect(await rowsLeft(copy)).toBeLessThan(ROWS);
  });
});
