import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { utf8 } from "@quorate/base";
import { StorageCorruptionError, StorageWriteError } from "@quorate/storage";
import { watchDatabaseFiles } from "./native-database";
import { NeededFiles } from "./needed-files";
import { repairOverlaidCopy } from "./overlaid-copy";
import { RocksKeyValueStore } from "./rocks-key-value-store";

const realFs = jest.requireActual<typeof fs>("node:fs");
const COLUMNS = ["busy", "rare"];
const LOGS = /^\d+\.log$/;

type Job = (path: string) => void;
const remove: Job = (path) => fs.rmSync(path, { force: true });
const empty: Job = (path) => fs.writeFileSync(path, "");
const rotate: Job = (path) => {
  fs.renameSync(path, `${path}.${process.hrtime.bigint()}`);
  empty(path);
};
const failWith = (code: string) => (): never => {
  throw Object.assign(new Error(code), { code });
};
const RENAMING: [string, Job][] = [
  ["deleted", remove],
  ["replaced by empty files", rotate],
];
const DESTROYING: [string, Job][] = [
  ["emptied", empty],
  ["shortened", (path) => fs.truncateSync(path, 10)],
  ["deleted with their links", (path) => [path, path.replace(/log$/, "keep")].forEach(remove)],
];

describe("a database whose files another program changes", () => {
  let root: string;
  let directory: string;
  let store: RocksKeyValueStore;
  let rows: number;
  let warnings: string[];

  const open = (at: string): Promise<RocksKeyValueStore> =>
    RocksKeyValueStore.open({
      directory: at,
      columns: COLUMNS,
      memtableBytes: 2 ** 21,
      createIfMissing: true,
    });
  const files = (names: RegExp): string[] =>
    fs
      .readdirSync(directory)
      .filter((name) => names.test(name))
      .map((name) => join(directory, name));
  const check = (): void => void jest.advanceTimersByTime(1000);

  function write(count = 1, bytes = 10): void {
    for (const end = rows + count; rows < end; rows += 1) {
      const batch = store.batch();
      batch.put("busy", utf8(`${rows}`), new Uint8Array(bytes));
      batch.put("rare", utf8(`${rows}`), utf8("small"));
      batch.write({ sync: false });
    }
  }

  /**
   * Returns a copy that looks like the database after a kill. It is taken anew if a background job of RocksDB
   * has interfered.
   */
  function crash(): string {
    const listing = (): string =>
      files(/./)
        .map((path) => `${path} ${fs.statSync(path, { throwIfNoEntry: false })?.size}`)
        .join();
    for (;;) {
      const [before, copy] = [listing(), fs.mkdtempSync(join(root, "copy-"))];
      try {
        for (const name of fs.readdirSync(directory))
          fs.copyFileSync(join(directory, name), join(copy, name));
        if (listing() === before) return copy;
      } catch (error) {
        if (listing() === before) throw error;
      }
    }
  }

  async function rowsIn(at: string): Promise<number[]> {
    await using opened = await open(at);
    return COLUMNS.map((column) => {
      using found = opened.scan(column, new Uint8Array(0), undefined);
      let count = 0;
      while (found.next() !== undefined) count += 1;
      return count;
    });
  }

  beforeEach(async () => {
    jest.useFakeTimers({ doNotFake: ["performance", "hrtime", "nextTick"] });
    root = fs.mkdtempSync(join(tmpdir(), "quorate-lost-"));
    [directory, rows, warnings] = [join(root, "database"), 0, []];
    watchDatabaseFiles((text) => warnings.push(text));
    store = await open(directory);
    write(40, 10_000); // so one write-ahead log is closed, but not flushed
  });

  afterEach(async () => {
    jest.restoreAllMocks();
    jest.useRealTimers();
    await store[Symbol.asyncDispose]();
    fs.rmSync(root, { recursive: true });
  });

  it.each(RENAMING)("keeps its rows if its logs are %s just before a crash", async (_how, job) => {
    expect(files(LOGS)).toHaveLength(2);
    files(LOGS).forEach(job);
    expect(await rowsIn(crash())).toEqual([rows, rows]);
    expect(warnings.join()).toContain("It was restored");
  });

  it.each(RENAMING)("restores the names of logs that are %s", async (_how, job) => {
    files(LOGS).forEach(job);
    check();
    files(/\.keep$/).forEach(remove);
    expect(await rowsIn(crash())).toEqual([rows, rows]);
    expect(warnings).toEqual(files(LOGS).map((path) => expect.stringContaining(path) as string));
  });

  describe.each([...RENAMING, ...DESTROYING])("with logs that are %s", (_how, job) => {
    it.each([
      ["a write", write],
      ["an idle second", check],
    ])("survives a crash after %s", async (_what, next) => {
      files(LOGS).forEach(job);
      next();
      expect(warnings.join()).toContain("another program");
      expect(await rowsIn(crash())).toEqual([rows, rows]);
    });

    it("survives an immediate close", async () => {
      files(LOGS).forEach(job);
      await store[Symbol.asyncDispose]();
      expect(await rowsIn(directory)).toEqual([rows, rows]);
    });
  });

  it("saves the rows of a closed log that has a hole, and changes no row", async () => {
    const batch = store.batch();
    batch.put("rare", Uint8Array.of(0), utf8("mine"));
    batch.write({ sync: false });
    fs.writeFileSync(files(LOGS)[0]!, new Uint8Array(1000), { flag: "r+" });
    check();
    expect(Buffer.from(store.get("rare", Uint8Array.of(0))!).toString()).toBe("mine");
    expect(await rowsIn(crash())).toEqual([rows, rows + 1]);
  });

  it("saves the rows of a new log that is deleted before it is seen", async () => {
    jest.spyOn(realFs, "readdirSync").mockImplementationOnce(() => {
      remove(files(LOGS).at(-1)!);
      return [];
    });
    write(40, 10_000);
    expect(warnings).toEqual([expect.stringContaining("saved from memory")]);
    expect(await rowsIn(crash())).toEqual([rows, rows]);
  });

  it("survives repeated deletions on a file system without hard links, also during the flush", async () => {
    let links = 0;
    jest.spyOn(realFs, "linkSync").mockImplementation(() => {
      if ((links += 1) === 4) files(LOGS).forEach(remove);
      throw new Error("EPERM");
    });
    for (let round = 0; round < 3; round += 1) {
      files(/\.(log|keep)$/).forEach(remove);
      write(3);
      expect(await rowsIn(crash())).toEqual([rows, rows]);
    }
  });

  it("restores logs after a move to a file system without hard links", async () => {
    files(LOGS).forEach(remove);
    jest.spyOn(realFs, "linkSync").mockImplementation(failWith("EPERM"));
    expect(await rowsIn(crash())).toEqual([rows, rows]);
  });

  it.each([
    ["writeFileSync", "ENOSPC"],
    ["writeFileSync", "ENFILE"],
    ["readFileSync", "EMFILE"],
  ] as const)("saves the rows although %s fails with %s for a while", async (call, code) => {
    files(LOGS).forEach(empty);
    jest.spyOn(realFs, call).mockImplementationOnce(failWith(code)).mockImplementationOnce(failWith(code));
    write();
    expect(await rowsIn(crash())).toEqual([rows, rows]);
  });

  it("fails the write if the disk stays full until the deadline", () => {
    files(LOGS).forEach(empty);
    let now = 0;
    jest.spyOn(performance, "now").mockImplementation(() => (now += 50_000));
    jest.spyOn(realFs, "writeFileSync").mockImplementation(failWith("ENOSPC"));
    expect(write).toThrow("the disk is full");
  });

  it("needs no repair while it runs, or after repeated crashes between flushes", async () => {
    for (let round = 0; round < 12; round += 1) {
      for (let step = 0; step < round; step += 1) {
        write(3, 50_000);
        store.clearRange("rare", utf8("x"), utf8("y"));
        expect(repairOverlaidCopy(directory)).toBeUndefined();
      }
      directory = crash();
      expect(repairOverlaidCopy(directory)).toBeUndefined();
      await store[Symbol.asyncDispose]();
      store = await open(directory);
    }
    expect(await rowsIn(crash())).toEqual([rows, rows]);
  }, 60_000);

  it("counts as corrupt after a crash during the flush", async () => {
    let copy = "";
    jest.spyOn(realFs, "linkSync").mockImplementationOnce(() => void (copy = crash()));
    files(LOGS).forEach(empty);
    check();
    await expect(open(copy)).rejects.toThrow(StorageCorruptionError);
  });

  it.each([/^CURRENT$/, /^MANIFEST/, /\.sst$/])("refuses writes once %s is deleted", async (names) => {
    // A new database gets one table for each column, so no compaction begins.
    directory = join(root, "small");
    for (let start = 0; start < 2; start += 1) {
      await store[Symbol.asyncDispose]();
      store = await open(directory);
      write();
    }
    const path = files(names).at(-1)!;
    remove(path);
    expect(check).toThrow(`deleted or moved ${path}`);
    expect(write).toThrow(StorageWriteError);
  });

  it("refuses the first write after its directory is gone", () => {
    fs.renameSync(directory, `${directory}.old`);
    expect(write).toThrow(/deleted or moved/);
    fs.renameSync(`${directory}.old`, directory); // closing needs it
  });

  it("raises no alarm while RocksDB deletes its own files, and frees their space", async () => {
    const [firstSpare] = files(/\.keep$/);
    // The manifest must cross the end of a block.
    while (fs.statSync(files(/^MANIFEST/).at(-1)!).size < 40_000) {
      write(5, 20_000);
      check();
    }
    await store[Symbol.asyncDispose]();
    expect(fs.existsSync(firstSpare!)).toBe(false);
    expect(await rowsIn(crash())).toEqual([rows, rows]);
    expect(warnings).toEqual([]);
    files(/\.sst$/).forEach(remove);
    expect(new NeededFiles(directory).findMissing()).toMatch(/\.sst$/);
  }, 60_000);

  it("counts the size of a log once, and not at all if it is quarantined", () => {
    fs.writeFileSync(join(directory, "after-gap-000003.log"), new Uint8Array(600_000));
    expect(store.sizeBytes()).toBeLessThan(600_000);
  });
});
