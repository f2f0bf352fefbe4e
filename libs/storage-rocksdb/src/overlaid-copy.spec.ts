import { hasErrorCode, decodeUtf8, utf8 } from "@quorate/base";
import { StorageCorruptionError } from "@quorate/storage";
import {
  copyFileSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { NativeDatabase } from "./native-database";
import { repairOverlaidCopy } from "./overlaid-copy";

describe("a database over which an earlier copy was copied", () => {
  let root: string;
  let directory: string;
  let copy: string;
  let database: NativeDatabase;

  beforeEach(async () => {
    root = mkdtempSync(join(tmpdir(), "quorate-overlaid-"));
    [directory, copy] = [join(root, "data"), join(root, "copy")];
    await open();
    put("a");
    put("b", 40_000); // a record in two blocks
    takeCopy();
  });
  afterEach(async () => {
    await database.close();
    rmSync(root, { recursive: true });
  });

  async function open(): Promise<void> {
    const rows = {
      cacheSize: 65_536,
      cacheIndexAndFilterBlocks: false,
      memtableMemoryBudget: 2 ** 20,
      compaction: "level",
      compression: false,
    } as const;
    database = await NativeDatabase.open({
      directory,
      columns: { rows },
      createIfMissing: true,
      parallelism: 1,
    });
  }

  function put(key: string, bytes = 1): void {
    const batch = database.batch();
    database.put(batch, "rows", utf8(key), new Uint8Array(bytes));
    database.write(batch, false);
  }

  /** The database is open, and deletes obsolete files such as its first manifest in the background. */
  function takeCopy(): void {
    mkdirSync(copy, { recursive: true });
    for (const name of readdirSync(directory))
      try {
        copyFileSync(join(directory, name), join(copy, name));
      } catch (error) {
        if (!hasErrorCode(error, ["ENOENT"])) throw error;
      }
  }

  async function restart(): Promise<void> {
    await database.close();
    await open();
  }

  async function copyBack(): Promise<void> {
    await database.close();
    cpSync(copy, directory, { recursive: true });
  }

  async function keys(): Promise<string> {
    await restart();
    const all = ["a", "b", "c", "d"].map(utf8);
    const values = database.getMany("rows", all);
    return all.flatMap((key, at) => (values[at] === undefined ? [] : decodeUtf8(key))).join("");
  }

  const filesOf = (place: string, kind: RegExp): string[] =>
    readdirSync(place)
      .filter((name) => kind.test(name))
      .map((name) => join(place, name));
  /** The write after this one begins a new log. */
  const fillMemtable = (): void => put("c", 2 ** 21);

  it("keeps all writes if it was opened in between, however often the copy comes back", async () => {
    put("c");
    await restart();
    put("d");
    for (const _time of [1, 2]) {
      await copyBack();
      expect(await keys()).toBe("abcd");
    }
  });

  it.each([
    ["is whole", 0, "ab"],
    ["ends within a record", 100, "a"],
  ])("otherwise has exactly the writes of a copy that %s", async (_how, missingBytes, expected) => {
    fillMemtable();
    put("d");
    for (const log of filesOf(copy, /\.log$/)) truncateSync(log, statSync(log).size - missingBytes);
    await copyBack();
    expect(await keys()).toBe(expected);
  });

  it("doesn't get a log back that an earlier repair has quarantined", async () => {
    fillMemtable();
    put("d");
    await copyBack();
    expect(repairOverlaidCopy(directory)).toBe("copy");
    expect(await keys()).toBe("ab");
  });

  it("is not confused with a log that logrotate has replaced by an empty file", async () => {
    fillMemtable();
    takeCopy();
    put("d");
    await copyBack();
    const oldest = filesOf(directory, /\.log$/)[0]!;
    rmSync(oldest);
    writeFileSync(oldest, "");
    expect(repairOverlaidCopy(directory)).toBeUndefined();
    expect(await keys()).toBe("abcd");
  });

  it("is refused if it was replaced by another database in between", async () => {
    await database.close();
    rmSync(directory, { recursive: true });
    await open();
    await restart();
    await copyBack();
    await expect(open()).rejects.toThrow(StorageCorruptionError);
  });

  it("is refused if the other database has a manifest of the same name, and fewer writes", async () => {
    await database.close();
    rmSync(directory, { recursive: true });
    await open();
    fillMemtable();
    put("d");
    await copyBack();
    rmSync(join(directory, "MANIFEST-000001"), { force: true }); // RocksDB deletes it a little later
    expect(filesOf(directory, /^MANIFEST/)).toHaveLength(1);
    await expect(open()).rejects.toThrow("another database");
  });

  it.each<[string, RegExp, (path: string) => void]>([
    ["lacks a table", /\.sst$/, rmSync],
    ["has an empty manifest", /^MANIFEST/, truncateSync],
    ["has a damaged manifest", /^MANIFEST/, (path) => writeFileSync(path, "damage", { flag: "r+" })],
  ])("is refused, and stays as it is, if the newer version %s", async (_how, kind, corrupt) => {
    await restart();
    await copyBack();
    corrupt(filesOf(directory, kind).at(-1)!);
    await expect(open()).rejects.toThrow("empty the whole data directory");
    expect(readFileSync(join(directory, "CURRENT"))).toEqual(readFileSync(join(copy, "CURRENT")));
  });

  /** Returns the oldest log. */
  async function crashWithTwoLogs(): Promise<string> {
    fillMemtable();
    takeCopy();
    put("d");
    await copyBack();
    return filesOf(directory, /\.log$/)[0]!;
  }

  it("doesn't replay the only log if the one before it was deleted with its link", async () => {
    const oldest = await crashWithTwoLogs();
    for (const path of [oldest, oldest.replace(/log$/, "keep")]) rmSync(path);
    expect(repairOverlaidCopy(directory)).toBe("copy");
    expect(await keys()).toBe("");
  });

  it("is not confused with an obsolete log whose sequence numbers were used again", async () => {
    for (let count = 0; count < 10; count += 1) put("a");
    const log = filesOf(directory, /\.log$/)[0]!;
    const dropped = readFileSync(log);
    await copyBack();
    await open();
    await restart();
    fillMemtable();
    put("d");
    await database.close();
    writeFileSync(log, dropped);
    expect(repairOverlaidCopy(directory)).toBeUndefined();
    expect(await keys()).toBe("abcd");
  });

  it("is not confused with a crash before a flush, which leaves a log that the manifest doesn't know", async () => {
    fillMemtable();
    takeCopy();
    put("d");
    await copyBack();
    expect(filesOf(directory, /\.log$/)).toHaveLength(2);
    expect(await keys()).toBe("abcd");
  });

  it("is not confused with a crash during an open, which leaves half of a newer manifest", async () => {
    await restart();
    for (const options of filesOf(directory, /^OPTIONS/)) rmSync(options);
    for (const manifest of filesOf(directory, /^MANIFEST/)) truncateSync(manifest, 60);
    await copyBack();
    expect(repairOverlaidCopy(directory)).toBeUndefined();
    expect([await keys(), await keys()]).toEqual(["ab", "ab"]);
  });
});
