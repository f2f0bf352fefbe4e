import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { syncedDuring } from "../../../files/testing/synced-during";
import { contentOf, describeBlobStore, listBlobs, streamOfChunks } from "../../testing/blob-store.contract";
import { DirectoryBlobStore } from "./directory-blob-store";
import { BlobExistsError, BlobStoreError } from "./errors";
import { openBlobStore } from "./open-blob-store";

const root = mkdtempSync(join(tmpdir(), "quorate-blobs-"));
let directories = 0;
const fresh = (): string => join(root, `${(directories += 1)}`);
afterAll(() => rmSync(root, { recursive: true, force: true }));

/** What a share of SMB answers. */
const noHardLinks = (): Promise<never> =>
  Promise.reject(Object.assign(new Error("EOPNOTSUPP: operation not supported"), { code: "EOPNOTSUPP" }));

describeBlobStore("DirectoryBlobStore", () => DirectoryBlobStore.open(fresh()));
describeBlobStore("DirectoryBlobStore without hard links", () =>
  DirectoryBlobStore.open(fresh(), noHardLinks),
);

describe("DirectoryBlobStore", () => {
  it("keeps blobs after a restart, readable only by their owner", async () => {
    const path = fresh();
    await using first = await DirectoryBlobStore.open(path);
    await first.write("a/b", streamOfChunks(Buffer.from("x")));
    await using second = await DirectoryBlobStore.open(path);
    expect((await contentOf(second, "a/b")).toString()).toBe("x");
    expect(statSync(join(path, "a")).mode & 0o777).toBe(0o700);
    expect(statSync(join(path, "a/b")).mode & 0o777).toBe(0o600);
  });

  it("can be created by two processes at once", async () => {
    const path = fresh();
    const stores = await Promise.all(Array.from({ length: 8 }, () => DirectoryBlobStore.open(path)));
    await Promise.all(stores.map((store, at) => store.write(`a/${at}`, streamOfChunks(Buffer.from("x")))));
    expect(await listBlobs(stores[0]!, "a/")).toHaveLength(8);
  });

  it.each([undefined, noHardLinks])("lets one of several writers of a name win, whole (%p)", async (link) => {
    const path = fresh();
    await using store = await DirectoryBlobStore.open(path, link);
    const contents = Array.from({ length: 8 }, (_, at) => Buffer.alloc(100_000, `${at}`));
    const written = await Promise.allSettled(
      contents.map((content) => store.write("a/b", streamOfChunks(content))),
    );
    const winners = contents.filter((_, at) => written[at]!.status === "fulfilled");
    expect(winners).toHaveLength(1);
    expect((await contentOf(store, "a/b")).equals(winners[0]!)).toBe(true);
    for (const result of written)
      if (result.status === "rejected") expect(result.reason).toBeInstanceOf(BlobExistsError);
    expect(readdirSync(join(path, ".unfinished"))).toEqual([]);
  });

  it.each([undefined, noHardLinks])("syncs a blob under its final name, as SMB needs (%p)", async (link) => {
    const path = fresh();
    await using store = await DirectoryBlobStore.open(path, link);
    const synced = await syncedDuring(() => store.write("a/b", streamOfChunks(Buffer.from("x"))));
    expect(synced).toContain(join(path, "a/b"));
  });

  it("is not created by who only reads", async () => {
    const path = fresh();
    await expect(openBlobStore(path)).rejects.toThrow(`Cannot use ${path}: there is no such directory`);
    expect(existsSync(path)).toBe(false);
    await using store = await openBlobStore(path, { create: true });
    for await (const { name } of store.list("")) throw new Error(`found ${name}`);
    expect(existsSync(path)).toBe(false);
  });

  it("follows no links to other directories", async () => {
    const path = fresh();
    await using store = await DirectoryBlobStore.open(path);
    writeFileSync(join(root, "secret"), "secret");
    mkdirSync(path);
    symlinkSync(join(root, "secret"), join(path, "link"));
    await expect(contentOf(store, "link")).rejects.toThrow(BlobStoreError);
    expect(await listBlobs(store, "")).toEqual([]);
  });

  it("sweeps old files of a dead writer, and no others", async () => {
    const path = fresh();
    await using store = await DirectoryBlobStore.open(path);
    const unfinished = join(path, ".unfinished");
    let files: readonly string[] = [];
    await store.write(
      "a/b",
      (async function* () {
        files = readdirSync(unfinished);
        yield Buffer.from("whole");
      })(),
    );
    expect(files).toEqual([expect.stringMatching(/^a~/)]);
    const ofEarlierBuild = files[0]!.slice("a~".length);
    const others = [`aa~${ofEarlierBuild}`, "notes", "a~notes"];
    for (const name of [...files, ofEarlierBuild, ...others]) writeFileSync(join(unfinished, name), "half");
    expect(await store.sweep(60_000, "a", () => true)).toBe(0);
    for (const name of readdirSync(unfinished)) utimesSync(join(unfinished, name), 0, 0);
    expect(await store.sweep(60_000, "a", () => true)).toBe(2);
    expect(readdirSync(unfinished).toSorted()).toEqual(others.toSorted());
  });

  it("deletes a directory with its last blob", async () => {
    const path = fresh();
    await using store = await DirectoryBlobStore.open(path);
    await store.write("a/b/1", streamOfChunks(Buffer.from("x")));
    await store.write("a/b/2", streamOfChunks(Buffer.from("x")));
    await store.delete("a/b/1");
    expect(readdirSync(join(path, "a"))).toEqual(["b"]);
    await store.delete("a/b/2");
    expect(readdirSync(join(path, "a"))).toEqual([]);
  });

  it("sweeps only old empty directories with names of its caller", async () => {
    const path = fresh();
    await using store = await DirectoryBlobStore.open(path);
    for (const directory of ["a/own", "a/new", "a/other", "b/own"]) {
      mkdirSync(join(path, directory), { recursive: true });
      if (directory !== "a/new") utimesSync(join(path, directory), 0, 0);
    }
    expect(await store.sweep(60_000, "a", (name) => name !== "a/other")).toBe(1);
    expect(readdirSync(join(path, "a")).toSorted()).toEqual(["new", "other"]);
    expect(readdirSync(join(path, "b"))).toEqual(["own"]);
  });

  it("reports a path that is not a directory", async () => {
    const path = fresh();
    writeFileSync(path, "a file");
    await expect(DirectoryBlobStore.open(path)).rejects.toThrow(BlobStoreError);
  });
});
