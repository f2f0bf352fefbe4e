import { chownSync, lstatSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from "node:fs";
import files from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { contentOf, listBlobs, streamOfChunks } from "../../testing/blob-store.contract";
import { DirectoryBlobStore } from "./directory-blob-store";

const OWNER = "61001:61002";
const OTHER = "61003:61004";
const ROOT = `0:${process.getegid!()}`;

let path: string;

function give(name: string, owner: string): void {
  const [uid, gid] = owner.split(":").map(Number);
  mkdirSync(join(path, name), { recursive: true });
  chownSync(join(path, name), uid!, gid!);
}

function ownerOf(at: string): string {
  const { uid, gid } = lstatSync(at);
  return `${uid}:${gid}`;
}

function ownersIn(directory: string): Record<string, string> {
  const names = readdirSync(directory, { recursive: true, encoding: "utf8" });
  return Object.fromEntries(names.map((name) => [name, ownerOf(join(directory, name))]));
}

function allOf(owner: string): Record<string, string> {
  return { ".unfinished": owner, a: owner, "a/1": owner, "a/1/data": owner };
}

async function writeBlob(target = path, hardLink = files.link): Promise<void> {
  await using store = await DirectoryBlobStore.open(target, hardLink);
  await store.write("a/1/data", streamOfChunks(Buffer.from("x")));
  expect(String(await contentOf(store, "a/1/data"))).toBe("x");
}

const refusal = (): Promise<never> => Promise.reject(Object.assign(new Error("EPERM"), { code: "EPERM" }));

(process.geteuid!() === 0 ? describe : describe.skip)("what root writes into a directory", () => {
  beforeEach(() => {
    path = mkdtempSync(join(tmpdir(), "quorate-blobs-"));
    give("", OWNER);
  });
  afterEach(() => {
    jest.restoreAllMocks();
    rmSync(path, { recursive: true });
  });

  it.each([files.link, refusal])("gets the directory's owner (%p)", async (hardLink) => {
    await writeBlob(path, hardLink);
    expect(ownersIn(path)).toEqual(allOf(OWNER));
  });

  it("gets the owner of the cluster's directory, if that exists", async () => {
    give("a", OTHER);
    await writeBlob();
    expect(ownersIn(path)).toEqual(allOf(OTHER));
  });

  it("has that owner before it gets its name", async () => {
    const named: Record<string, string> = {};
    const noting =
      (name: typeof files.link): typeof files.link =>
      (from, to) => {
        named[String(to).slice(path.length + 1)] = ownerOf(String(from));
        return name(from, to);
      };
    const rename = noting(files.rename);
    jest.spyOn(files, "rename").mockImplementation(rename);
    await writeBlob(path, noting(files.link));
    expect(named).toEqual(allOf(OWNER));
  });

  it("gets that owner also from several writers at once", async () => {
    await using store = await DirectoryBlobStore.open(path);
    await Promise.all(Array.from({ length: 8 }, (_, at) => store.write(`a/1/${at}`, streamOfChunks())));
    expect(Object.values(ownersIn(path))).toEqual(Array(3 + 8).fill(OWNER));
  });

  it("gets that owner on a share that can't rename directories", async () => {
    jest.spyOn(files, "rename").mockImplementation(refusal);
    await writeBlob();
    expect(ownersIn(path)).toEqual(allOf(OWNER));
  });

  it("stays root's in a directory that root creates", async () => {
    await writeBlob(join(path, "new"));
    expect(ownerOf(join(path, "new"))).toBe(ROOT);
    expect(ownersIn(join(path, "new"))).toEqual(allOf(ROOT));
  });

  it("stays root's behind a symbolic link", async () => {
    give("target", OWNER);
    give("outside", OTHER);
    symlinkSync(join(path, "outside"), join(path, "target/a"));
    await writeBlob(join(path, "target"));
    expect(ownerOf(join(path, "outside"))).toBe(OTHER);
    expect(ownersIn(join(path, "outside"))).toEqual({ "1": ROOT, "1/data": ROOT });
  });

  it("is written on a share that refuses chown", async () => {
    const { open } = files;
    jest
      .spyOn(files, "open")
      .mockImplementation(async (...request) => Object.assign(await open(...request), { chown: refusal }));
    await writeBlob();
    expect(ownersIn(path)).toEqual(allOf(ROOT));
  });

  it("is readable for root and its owner, and marked for other users", async () => {
    await writeBlob();
    for (const directory of ["", "a", "a/1"]) await files.chmod(join(path, directory), 0o755);
    await using store = await DirectoryBlobStore.open(path);
    const marks: unknown[] = [];
    for (const user of [0, 61_001, 61_003]) {
      process.seteuid!(user);
      marks.push((await listBlobs(store, "").finally(() => process.seteuid!(0)))[0]!.mayBeUnreadable);
    }
    expect(marks).toEqual([undefined, undefined, true]);
  });
});
