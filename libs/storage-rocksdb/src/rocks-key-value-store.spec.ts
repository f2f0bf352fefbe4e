import { afterPrefix, binaryString, decodeUtf8, utf8 } from "@quorate/base";
import { type KeyValueIterator } from "@quorate/storage";
import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { keyValueStoreContract } from "../../storage/testing/key-value-store.contract";
import { engine } from "./engine";
import { RocksKeyValueStore } from "./rocks-key-value-store";

const binding = engine();
const root = mkdtempSync(join(tmpdir(), "quorate-rocks-"));
let places = 0;
const newDirectory = (): string => join(root, String((places += 1)));
afterAll(() => rmSync(root, { recursive: true, force: true }));
afterEach(() => jest.restoreAllMocks());

const open = (directory: string, createIfMissing = true): Promise<RocksKeyValueStore<"one" | "two">> =>
  RocksKeyValueStore.open({
    directory,
    columns: ["one", "two"],
    cacheBytes: 2 ** 20,
    memtableBytes: 2 ** 20,
    createIfMissing,
  });

async function loadedKeys(rows: KeyValueIterator): Promise<string[]> {
  const keys: string[] = [];
  for (;;) {
    await new Promise<void>((resolve) => rows.load!(resolve) || resolve());
    const row = rows.next();
    if (row === undefined) return keys;
    keys.push(decodeUtf8(row.key));
  }
}

keyValueStoreContract("RocksKeyValueStore", async () => {
  const directory = newDirectory();
  return { open: () => open(directory) };
});

describe("RocksKeyValueStore", () => {
  it("names keys exactly or not at all, whatever bytes they have", async () => {
    // ASCII, each kind of byte of UTF-8, and bytes that it never has.
    const bytes = [0, 0x61, 0x7f, 0x80, 0x90, 0xbb, 0xbf, 0xc3, 0xe0, 0xed, 0xef, 0xf0, 0xff];
    const pairs = bytes.flatMap((first) => bytes.map((second) => [first, second]));
    await using store = await open(newDirectory());
    for (const [at, shared] of [[], [0xef, 0xbb, 0xbf], ...pairs.map((pair) => [2, ...pair])].entries()) {
      const prefix = Uint8Array.from(shared);
      const keys = bytes.map((byte) => Uint8Array.of(...shared, byte, 0x62));
      const column = at === 0 ? "one" : "two";
      const batch = store.batch();
      for (const key of keys) batch.put(column, key, key);
      batch.write({ sync: false });
      const scan = { to: afterPrefix(prefix), sharedBytes: prefix.length, keysOnly: false, rowsMax: 3 };
      const ascii = keys.slice(0, 3);
      expect(store.readNamed(column, { ...scan, from: prefix })).toEqual({
        names: ascii.map((key) => binaryString(key.subarray(prefix.length))),
        values: ascii.map((key) => Buffer.from(key)),
        isLast: false,
      });
      expect(store.readNamed(column, { ...scan, from: keys[2]! })?.isLast).not.toBe(true);
      for (const from of keys.slice(3)) expect(store.readNamed(column, { ...scan, from })).toBeUndefined();
    }
  });

  it("refuses a directory without a database unless it may create one", async () => {
    await expect(open(newDirectory(), false)).rejects.toMatchObject({
      code: "storage-open",
      message: expect.stringMatching(/there is none\. Check the directory/),
    });
  });

  it("refuses a path that is not a directory", async () => {
    const path = newDirectory();
    writeFileSync(path, "");

    await expect(open(path)).rejects.toMatchObject({
      code: "storage-open",
      message: expect.stringMatching(/not a directory/),
    });
  });

  it("keeps other users out of its directory, also of one that an earlier release has left open", async () => {
    const directory = newDirectory();
    const modeAfterOpening = async (): Promise<string> => {
      await (await open(directory))[Symbol.asyncDispose]();
      return (statSync(directory).mode & 0o777).toString(8);
    };
    expect(await modeAfterOpening()).toBe("700");
    chmodSync(directory, 0o755);
    expect(await modeAfterOpening()).toBe("700");
  });

  it("says that it lacks a permission", async () => {
    // Root may write anywhere, so this test then runs as another user.
    using restore = new DisposableStack();
    if (process.geteuid?.() === 0) {
      chmodSync(root, 0o777);
      process.seteuid?.("nobody");
      restore.defer(() => process.seteuid?.(0));
    }
    const directory = newDirectory();
    await (await open(directory))[Symbol.asyncDispose]();
    chmodSync(directory, 0o500);

    await expect(open(directory)).rejects.toMatchObject({
      code: "storage-open",
      message: expect.stringMatching(/no permission/),
    });
    chmodSync(directory, 0o700);
  });

  it("refuses a database with unknown columns", async () => {
    const directory = newDirectory();
    await (await open(directory))[Symbol.asyncDispose]();

    const opening = RocksKeyValueStore.open({ directory, columns: ["one"] });

    await expect(opening).rejects.toMatchObject({
      code: "unsupported-version",
      message: expect.stringMatching(/columns/),
    });
  });

  it("refuses a corrupt database and leaves it unlocked", async () => {
    const directory = newDirectory();
    await (await open(directory))[Symbol.asyncDispose]();
    const manifest = join(
      directory,
      readdirSync(directory).find((name) => name.startsWith("MANIFEST"))!,
    );
    const sound = readFileSync(manifest);
    writeFileSync(
      manifest,
      sound.map((byte, at) => (at > 20 && at < 60 ? byte ^ 0xff : byte)),
    );
    await expect(open(directory)).rejects.toMatchObject({ code: "storage-corruption" });

    writeFileSync(manifest, sound);

    await (await open(directory))[Symbol.asyncDispose]();
  });

  it("reports a corrupt table as corruption, for reads and scans", async () => {
    const directory = newDirectory();
    const filled = await open(directory);
    const batch = filled.batch();
    for (let row = 0; row < 2_000; row += 1)
      batch.put("one", utf8(`key-${row}`), utf8("sought-value".repeat(20)));
    batch.write({ sync: true });
    await filled[Symbol.asyncDispose]();
    // Opening moves the rows from the write-ahead log to tables.
    await (await open(directory))[Symbol.asyncDispose]();
    for (const name of readdirSync(directory).filter((file) => file.endsWith(".sst"))) {
      const table = readFileSync(join(directory, name));
      const at = table.indexOf("sought-value");
      if (at < 0) continue;
      for (let byte = at; byte < table.length / 2; byte += 1_000) table[byte]! ^= 1;
      writeFileSync(join(directory, name), table);
    }

    await using store = await open(directory);

    const corruption = expect.objectContaining({ code: "storage-corruption" });
    const keys = Array.from({ length: 2_000 }, (_, row) => utf8(`key-${row}`));
    expect(() => store.getMany("one", keys)).toThrow(corruption);
    using rows = store.scan("one", utf8(""), undefined);
    expect(() => {
      while (rows.next() !== undefined);
    }).toThrow(corruption);
    using loaded = store.scan("one", utf8(""), undefined, { usesLoad: true });
    await expect(loadedKeys(loaded)).rejects.toEqual(corruption);
    expect(() => loaded.next()).toThrow(corruption);
  });

  it("gives a column its share of the cache, or its own bound if that is less", async () => {
    const opened = jest.spyOn(binding, "db_open");
    await using _store = await RocksKeyValueStore.open({
      directory: newDirectory(),
      columns: ["one", "two", "three"],
      cacheBytes: 6_000_000,
      columnCacheBytesMax: { one: 1_000_000, two: 5_000_000 },
      createIfMissing: true,
    });
    expect(opened.mock.calls[0]![1]).toMatchObject({
      columns: {
        one: { cacheSize: 1_000_000 },
        two: { cacheSize: 2_000_000 },
        three: { cacheSize: 2_000_000 },
      },
    });
  });

  it("loads the rows of a scan on another thread, as they were at its start", async () => {
    await using store = await open(newDirectory());
    const keys = Array.from({ length: 2_000 }, (_, row) => `key-${1000 + row}`);
    const batch = store.batch();
    for (const key of keys) batch.put("one", utf8(key), new Uint8Array(2000));
    batch.write({ sync: false });
    using rows = store.scan("one", utf8(""), undefined, { usesLoad: true });
    const blockingRead = jest.spyOn(binding, "iterator_nextv_sync");

    const loading = loadedKeys(rows);
    for (const key of keys) batch.del("one", utf8(key));
    batch.write({ sync: false });

    expect(() => rows.next()).toThrow(/isn't used while it loads/);
    expect(await loading).toEqual(keys);
    expect(blockingRead).not.toHaveBeenCalled();
  });

  it.each(["the iterator", "only the store"])("waits for a running load if %s is closed", async (what) => {
    const store = await open(newDirectory());
    const rows = store.scan("one", utf8(""), undefined, { usesLoad: true });
    const steps: string[] = [];
    const { iterator_nextv, iterator_close, db_close } = binding;
    jest.spyOn(binding, "iterator_nextv").mockImplementation((iterator, rowsMax, done) =>
      iterator_nextv(iterator, rowsMax, (...result) => {
        steps.push("read");
        done(...result);
      }),
    );
    jest.spyOn(binding, "iterator_close").mockImplementation((iterator) => {
      steps.push("iterator closed");
      iterator_close(iterator);
    });
    jest.spyOn(binding, "db_close").mockImplementation((...given) => {
      steps.push("database closed");
      db_close(...given);
    });

    rows.load!(() => steps.push("caller told"));
    if (what === "the iterator") rows[Symbol.dispose]();
    await store[Symbol.asyncDispose]();

    expect(steps).toEqual(["read", "iterator closed", "database closed"]);
  });

  it("knows its size on disk", async () => {
    await using store = await open(newDirectory());
    const before = store.sizeBytes();
    const batch = store.batch();
    batch.put("one", utf8("a"), new Uint8Array(1_000_000));
    batch.write({ sync: true });

    expect(store.sizeBytes()).toBeGreaterThan(before + 900_000);
  });

  it("refuses every write after a failed one", async () => {
    await using store = await open(newDirectory());
    const failing = store.batch();
    failing.put("one", utf8("a"), utf8("1"));
    jest.spyOn(binding, "batch_write").mockImplementationOnce(() => {
      throw new Error("IO error");
    });
    const writeError = expect.objectContaining({ code: "storage-write" });
    expect(() => failing.write({ sync: true })).toThrow(writeError);

    const sound = store.batch();
    sound.put("one", utf8("b"), utf8("2"));

    expect(() => sound.write({ sync: true })).toThrow(writeError);
    expect(() => store.clearRange("one", utf8("a"), utf8("b"))).toThrow(writeError);
    expect(store.getMany("one", [utf8("a"), utf8("b")])).toEqual([undefined, undefined]);
  });

  it("refuses unknown columns, and values that are not bytes", async () => {
    await using store = await open(newDirectory());
    const batch = store.batch();

    expect(() => batch.put("three" as "one", utf8("b"), utf8("2"))).toThrow(/a column is declared/);
    expect(() => batch.put("one", "not bytes" as unknown as Uint8Array, utf8("2"))).toThrow();
    expect(batch.size).toBe(0);
  });
});
