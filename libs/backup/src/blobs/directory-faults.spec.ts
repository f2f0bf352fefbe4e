import { chmodSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import files from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { contentOf, listBlobs, streamOfChunks } from "../../testing/blob-store.contract";
import type { BlobStore } from "./blob-store";
import { DeferredBlobStore } from "./deferred-blob-store";
import { DirectoryBlobStore } from "./directory-blob-store";
import { BlobUnreadableError } from "./errors";

const IS_ROOT = process.geteuid!() === 0;
const USER = 61_001;
const UUID = "00000000-0000-0000-0000-000000000000";

let path: string;
let store: BlobStore;
const locked: string[] = [];

// Root may read anything, so it runs these tests as another user.
beforeEach(async () => {
  if (IS_ROOT) process.seteuid!(USER);
  path = mkdtempSync(join(tmpdir(), "quorate-blobs-"));
  store = new DeferredBlobStore({ location: path, open: () => DirectoryBlobStore.open(path) });
  for (const name of ["a/1/data", "a/2/data", "a/3/data"])
    await store.write(name, streamOfChunks(Buffer.from(name)));
});
afterEach(() => {
  jest.restoreAllMocks();
  if (IS_ROOT) process.seteuid!(0);
  for (const each of locked.splice(0)) chmodSync(each, 0o700);
  rmSync(path, { recursive: true });
});

function lock(name: string, mode = 0): void {
  locked.unshift(join(path, name));
  chmodSync(join(path, name), mode);
}

function errorWith(code: string): Error {
  return Object.assign(new Error(code), { code });
}

/** Makes these methods of each file fail that is opened from now on. */
function failInFiles(code: string, ...methods: readonly ("read" | "sync" | "close")[]): void {
  const { open } = files;
  jest.spyOn(files, "open").mockImplementation(async (...request) => {
    const file = await open(...request);
    const close = file.close.bind(file);
    for (const method of methods)
      file[method] = async (): Promise<never> => {
        if (method === "close") await close();
        throw errorWith(code);
      };
    return file;
  });
}

async function namesAndSkipped(prefix: string): Promise<[string[], string[]]> {
  const skipped: string[] = [];
  const blobs = await listBlobs(store, prefix, ({ blob }) => skipped.push(blob));
  return [blobs.map(({ name }) => name), skipped];
}

describe("the listing of a directory", () => {
  it("ignores entries that are no blob names", async () => {
    mkdirSync(join(path, "lost+found"));
    lock("lost+found");
    writeFileSync(join(path, "a/1/data (copy)"), "");
    expect((await listBlobs(store, "")).map(({ name }) => name)).toEqual([
      "a/1/data",
      "a/2/data",
      "a/3/data",
    ]);
  });

  it.each([0, 0o400])("names a directory with the mode %d as skipped, or else fails", async (mode) => {
    lock("a/2", mode);
    expect(await namesAndSkipped("a/")).toEqual([["a/1/data", "a/3/data"], ["a/2"]]);
    expect(await namesAndSkipped("a/2")).toEqual([[], ["a/2"]]);
    await expect(listBlobs(store, "a/")).rejects.toThrow("EACCES");
  });

  it.each([
    ["", 0, ""],
    ["", 0o400, ""],
    ["a", 0, "a/"],
    ["a", 0o400, "a/"],
    ["a", 0, "a/1/"],
  ])("fails if the directory %j has the mode %d and the prefix is %j", async (directory, mode, prefix) => {
    lock(directory, mode);
    await expect(namesAndSkipped(prefix)).rejects.toMatchObject({ name: "BlobStoreError" });
  });

  it("skips a directory for a fault of the disk, but not for one of the process", async () => {
    const lstat = jest.spyOn(files, "lstat").mockRejectedValueOnce(errorWith("EIO"));
    expect(await namesAndSkipped("a/1")).toEqual([[], ["a/1"]]);
    lstat.mockRejectedValueOnce(errorWith("ENOMEM"));
    await expect(namesAndSkipped("a/1")).rejects.toThrow("ENOMEM");
  });

  it("marks the files that it may not read, and tries only one of a kind", async () => {
    lock("a/1/data");
    lock("a/3/data");
    const open = jest.spyOn(files, "open");
    const marks = (await listBlobs(store, "")).map(({ mayBeUnreadable }) => mayBeUnreadable);
    expect(marks).toEqual([true, undefined, true]);
    expect(open).toHaveBeenCalledTimes(1);
  });
});

describe("a read in a directory", () => {
  it.each([
    ["EACCES", "a/1/data", () => lock("a/1/data")],
    ["EACCES", "a/2/data", () => lock("a/2")],
    ["EISDIR", "a/1", () => undefined],
    ["ELOOP", "a/link", () => symlinkSync("1/data", join(path, "a/link"))],
    ["EIO", "a/1/data", () => failInFiles("EIO", "read")],
  ])("that fails with %s names %s as unreadable", async (code, blob, spoil) => {
    spoil();
    const error = await contentOf(store, blob).catch((thrown: unknown) => thrown);
    expect(error).toBeInstanceOf(BlobUnreadableError);
    expect(error).toMatchObject({ blob, why: expect.stringContaining(code) as string });
  });

  it.each([
    ["the directory is locked", () => lock("")],
    ["the share is away", () => failInFiles("EHOSTDOWN", "read")],
  ])("blames the store if %s", async (_, spoil) => {
    spoil();
    await expect(contentOf(store, "a/1/data")).rejects.toMatchObject({ name: "BlobStoreError" });
  });
});

describe("the sweep of a directory", () => {
  const sweep = (): Promise<number> => store.sweep(-Infinity, "a", () => true);

  it.each([0, 0o400, 0o500])("goes on if the directory of unfinished blobs has the mode %d", async (mode) => {
    writeFileSync(join(path, ".unfinished", `a~${UUID}`), "");
    mkdirSync(join(path, "a/empty"));
    lock(".unfinished", mode);
    expect(await sweep()).toBe(1);
    expect(readdirSync(join(path, "a"))).not.toContain("empty");
  });

  it("goes on after an item that it can't delete", async () => {
    mkdirSync(join(path, ".unfinished", UUID));
    writeFileSync(join(path, ".unfinished", `a~${UUID}`), "");
    expect(await sweep()).toBe(1);
    expect(readdirSync(join(path, ".unfinished"))).toEqual([UUID]);
  });
});

describe("a directory on a full disk", () => {
  it("can be opened, listed and deleted from", async () => {
    rmSync(join(path, ".unfinished"), { recursive: true });
    const { mkdir } = files;
    jest
      .spyOn(files, "mkdir")
      .mockImplementation((at, options) =>
        at === path ? mkdir(at, options) : Promise.reject(errorWith("ENOSPC")),
      );
    failInFiles("ENOSPC", "sync");
    await using full = await DirectoryBlobStore.open(path);
    await full.delete("a/1/data");
    expect(await listBlobs(full, "")).toHaveLength(2);
    await expect(full.write("a/4/data", streamOfChunks())).rejects.toThrow("ENOSPC");
  });

  it.each([[["close"]], [["sync", "close"]]] as const)(
    "keeps nothing of a write that fails in %j",
    async (methods) => {
      failInFiles("ENOSPC", ...methods);
      await expect(store.write("a/4/data", streamOfChunks(Buffer.from("x")))).rejects.toMatchObject({
        name: "BlobStoreError",
      });
      expect(readdirSync(join(path, ".unfinished"))).toEqual([]);
    },
  );
});
