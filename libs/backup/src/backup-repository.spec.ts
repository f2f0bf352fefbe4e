import { createHash } from "node:crypto";
import { listBlobs } from "../testing/blob-store.contract";
import { MemoryBlobStore } from "../testing/memory-blob-store";
import { BackupKey } from "./backup-key";
import { BackupRepository } from "./backup-repository";
import { CHUNK_BYTES_MAX } from "./data-file";
import { BackupCorruptError, BackupFormatError, BackupKeyError, NoSuchBackupError } from "./errors";
import type { Manifest } from "./manifest";
import { sampleEnd, sampleHead, NOON } from "../testing/sample-backups";

const KEY = new BackupKey(Buffer.alloc(32, 1));
const OTHER_KEY = new BackupKey(Buffer.alloc(32, 2));
/** Some share a frame, and some are larger than a frame. */
const CHUNKS = [10, 0, 300_000, 700_000, 1_500_000, 1].map((bytes, at) =>
  Buffer.alloc(bytes, `chunk ${at} `),
);

async function* chunksOf(chunks: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* chunks;
}

async function readAll(repository: BackupRepository, manifest: Manifest): Promise<Buffer[]> {
  const found: Buffer[] = [];
  for await (const chunk of repository.read(manifest)) found.push(Buffer.from(chunk));
  return found;
}

/** A repository with one backup. */
async function build(key?: BackupKey, chunks: readonly Uint8Array[] = CHUNKS) {
  const clock = { now: NOON };
  const store = new MemoryBlobStore(() => clock.now);
  const repository = new BackupRepository({ cluster: "north", key }, { store });
  const manifest = await repository.write(sampleHead(), chunksOf(chunks), () => sampleEnd());
  const data = `north/${manifest.id}/data`;
  return { clock, store, repository, manifest, data };
}

describe.each([
  ["without a key", undefined],
  ["with a key", KEY],
])("BackupRepository, %s", (_, key) => {
  it("returns the chunks that were written", async () => {
    const { repository, manifest } = await build(key);
    expect((await readAll(repository, manifest)).map(({ length }) => length)).toEqual(
      CHUNKS.map(({ length }) => length),
    );
    expect(Buffer.concat(await readAll(repository, manifest)).equals(Buffer.concat(CHUNKS))).toBe(true);
    expect(await repository.list()).toMatchObject({ manifests: [manifest], problems: [] });
    expect(await repository.find(manifest.id)).toEqual(manifest);
  });

  it("stores the history of a backup in its manifest", async () => {
    const { store, repository, manifest: plain } = await build(key);
    const ancestors = [
      { clusterId: 0xb0n, mark: 7, fork: { term: 2, index: 9, revision: 4 }, replacedAt: NOON },
      { clusterId: 0xb1n, isFailover: true, isInPlace: true, nextRevision: 99 },
    ];
    const { clusterId } = plain;
    const manifest = await repository.write(
      { ...sampleHead({ random: "00000002" }), lineage: { clusterId, ancestors } },
      chunksOf([]),
      () => sampleEnd(),
    );
    const marked = await repository.write(
      {
        ...sampleHead({ random: "00000003", isLeaderless: true }),
        lineage: { clusterId, mark: 5, ancestors: [] },
        branch: { rollbacks: 2, since: NOON, forks: [] },
      },
      chunksOf([]),
      () => sampleEnd({ endDigest: "ab", keyCount: 3 }),
    );
    const lineageOf = async ({ id }: Manifest) =>
      (await repository.list()).manifests.find((one) => one.id === id)!.lineage;
    expect(await lineageOf(manifest)).toEqual({ clusterId, ancestors });
    expect(await lineageOf(marked)).toEqual({ clusterId, mark: 5, ancestors: [] });
    expect(await lineageOf(plain)).toBeUndefined();
    expect(await repository.find(marked.id)).toEqual(marked);
    expect(await listBlobs(store, `north/${marked.id}`)).toHaveLength(2);

    for (const one of [plain, manifest, marked]) await repository.remove(one);
    const left = [];
    for await (const { name } of store.list("")) left.push(name);
    expect(left).toEqual([]);
  });

  it("can store an empty backup", async () => {
    const { repository, manifest } = await build(key, []);
    expect(await readAll(repository, manifest)).toEqual([]);
  });

  it("refuses data with a changed byte or a missing end", async () => {
    const { store, repository, manifest, data } = await build(key, [
      Buffer.alloc(3000, "abc"),
      Buffer.alloc(50),
    ]);
    const { bytes } = manifest.data;
    for (let at = 0; at < bytes; at += 1) {
      store.tamper(data, (whole) => flipped(whole, at));
      await expect(readAll(repository, manifest)).rejects.toThrow(/^Cannot (use|read) backup/);
      store.tamper(data, (whole) => flipped(whole, at));
      store.tamper(data, (whole) => whole);
    }
    await repository.verify(manifest);
    for (let cut = 1; cut < bytes; cut += 1) {
      const copy = await build(key, [Buffer.alloc(3000, "abc"), Buffer.alloc(50)]);
      copy.store.tamper(copy.data, (whole) => whole.subarray(0, whole.length - Math.min(cut, whole.length)));
      await expect(readAll(copy.repository, copy.manifest)).rejects.toThrow(BackupCorruptError);
    }
  });

  it("refuses data after the end", async () => {
    const { store, repository, manifest, data } = await build(key);
    store.tamper(data, (whole) => Buffer.concat([whole, Buffer.from([0])]));
    await expect(readAll(repository, manifest)).rejects.toThrow(BackupCorruptError);
  });

  it("refuses the data of another backup", async () => {
    const { store, repository, manifest, data } = await build(key);
    const other = await repository.write(
      sampleHead({ random: "00000002" }),
      chunksOf([Buffer.from("other")]),
      () => sampleEnd(),
    );
    store.tamper(data, () => Buffer.from("x"));
    await expect(readAll(repository, manifest)).rejects.toThrow(BackupCorruptError);
    let bytes: Uint8Array = Buffer.alloc(0);
    store.tamper(`north/${other.id}/data`, (whole) => (bytes = whole));
    store.tamper(data, () => bytes);
    await expect(readAll(repository, manifest)).rejects.toThrow(/those of/);
  });

  it("refuses other sound data with the same name and size", async () => {
    const { manifest } = await build(key, [Buffer.from("one")]);
    const other = await build(key, [Buffer.from("two")]);
    expect(other.manifest).toMatchObject({ id: manifest.id, data: { bytes: manifest.data.bytes } });
    await expect(readAll(other.repository, manifest)).rejects.toThrow(/doesn't match its manifest/);
  });

  it("refuses a manifest with a changed byte", async () => {
    const { store, repository, manifest } = await build(key, [Buffer.from("x")]);
    const name = `north/${manifest.id}/manifest`;
    let length = 0;
    store.tamper(name, (whole) => {
      length = whole.length;
      return whole;
    });
    for (let at = 0; at < length; at += 1) {
      store.tamper(name, (whole) => flipped(whole, at));
      expect(await repository.list()).toMatchObject({ manifests: [], problems: [{ id: manifest.id }] });
      store.tamper(name, (whole) => flipped(whole, at));
    }
    expect((await repository.list()).problems).toEqual([]);
  });

  it("removes the manifest before the data, and sweeps unfinished data", async () => {
    const { clock, store, repository, manifest } = await build(key);
    const failing = repository.write(sampleHead({ random: "00000002" }), chunksOf([Buffer.from("x")]), () => {
      throw new RangeError("no end");
    });
    await expect(failing).rejects.toThrow("no end");
    expect((await repository.list()).manifests).toEqual([manifest]);
    expect(await repository.sweep(NOON + 60 * 60 * 1000)).toBe(0);
    const tomorrow = NOON + 24 * 60 * 60 * 1000;
    // The store has no time after noon, so the caller's clock may be ahead.
    expect(await repository.sweep(tomorrow)).toBe(0);
    clock.now = tomorrow;
    const next = await repository.write(sampleHead({ random: "00000003" }), chunksOf([]), sampleEnd);
    expect(await repository.sweep(tomorrow)).toBe(1);
    await repository.verify(manifest);
    await repository.remove(next);
    await repository.remove(manifest);
    expect(await repository.list()).toEqual({
      manifests: [],
      problems: [],
      histories: [],
      covered: [],
      emptyDirectories: [],
      unfinished: [],
    });
    const names: string[] = [];
    for await (const { name } of store.list("")) names.push(name);
    expect(names).toEqual([]);
  });
});

describe("BackupRepository in a store that others use, too", () => {
  it("sweeps only names that it makes itself", async () => {
    const { store, repository, manifest } = await build();
    let isOwn: (name: string) => boolean = () => true;
    store.sweep = async (_ageMs?: number, _directory?: string, own = isOwn) => {
      isOwn = own;
      return 0;
    };
    await repository.sweep(NOON);
    const directory = `north/${manifest.id}`;
    for (const own of [directory, `${directory}/data`, `${directory}/manifest`])
      expect(isOwn(own)).toBe(true);
    const others = [
      "north",
      "north/video",
      `south/${manifest.id}`,
      `${directory}/copy`,
      `${directory}/data/copy`,
    ];
    for (const other of others) expect(isOwn(other)).toBe(false);
  });
});

describe("BackupRepository and keys", () => {
  it("reports a missing and a wrong key as different errors", async () => {
    const { store, manifest } = await build(KEY);
    const without = new BackupRepository({ cluster: "north", key: undefined }, { store });
    // Without the key the list of backups can be read, but not their data.
    expect((await without.list()).manifests).toEqual([manifest]);
    await expect(readAll(without, manifest)).rejects.toThrow(/it is encrypted/);
    const wrong = new BackupRepository({ cluster: "north", key: OTHER_KEY }, { store });
    expect((await wrong.list()).problems).toMatchObject([{ error: { code: "backup-key" } }]);
    await expect(readAll(wrong, manifest)).rejects.toThrow(BackupKeyError);
  });

  it("reads the backups of former keys, and encrypts new ones with the first key", async () => {
    const { store, manifest: old } = await build(KEY, [Buffer.from("old")]);
    const key = new BackupKey(Buffer.alloc(32, 2), [KEY]);
    const repository = new BackupRepository({ cluster: "north", key }, { store });
    const made = await repository.write(sampleHead({ random: "00000002" }), chunksOf([]), sampleEnd);
    expect(await repository.list()).toMatchObject({ manifests: [old, made], problems: [] });
    expect(String(await readAll(repository, old))).toBe("old");
    await new BackupRepository({ cluster: "north", key: OTHER_KEY }, { store }).verify(made);
  });

  it("accepts only backups made with its key", async () => {
    const { store, manifest } = await build();
    const repository = new BackupRepository({ cluster: "north", key: KEY }, { store });
    expect(await repository.list()).toMatchObject({
      manifests: [],
      problems: [{ id: manifest.id, error: { code: "backup-key" } }],
    });
    await expect(repository.find(manifest.id)).rejects.toThrow(/not encrypted.*leave the key out/);
    await expect(readAll(repository, manifest)).rejects.toThrow(BackupKeyError);
  });

  it("refuses an encrypted backup with a manifest that was made without the key", async () => {
    const { store, repository, manifest } = await build(KEY);
    store.tamper(`north/${manifest.id}/manifest`, (whole) => {
      const [body] = Buffer.from(whole).toString().split("\n");
      const changed = body!.replace('"revision":10', '"revision":11');
      return Buffer.from(`${changed}\nsha256 ${createHash("sha256").update(changed).digest("hex")}\n`);
    });
    await expect(repository.find(manifest.id)).rejects.toThrow(/its manifest was changed/);
  });

  it("stores no readable data of an encrypted backup", async () => {
    const { store, data } = await build(KEY, [Buffer.from("a secret value, a secret value")]);
    store.tamper(data, (whole) => {
      expect(Buffer.from(whole).includes("secret")).toBe(false);
      return whole;
    });
  });
});

describe("BackupRepository", () => {
  it("omits a backup that is removed during `list`", async () => {
    const { store, repository, manifest } = await build();
    const read = store.read.bind(store);
    store.read = async function* (name) {
      await store.delete(name);
      yield* read(name);
    };
    expect(await repository.list()).toEqual({
      manifests: [],
      problems: [],
      histories: [],
      covered: [],
      emptyDirectories: [],
      unfinished: [manifest.id],
    });
    await expect(repository.find(manifest.id)).rejects.toThrow(NoSuchBackupError);
  });

  it("keeps only a few marks of the backups whose marks are not wanted", async () => {
    const { repository } = await build(undefined, []);
    const marks = Array.from({ length: 100 }, (_, at) => ({
      time: at,
      revision: at,
      ...(at % 10 === 5 && { index: at }),
    }));
    const made = await repository.write(sampleHead({ random: "00000002" }), chunksOf([]), () =>
      sampleEnd({ marks }),
    );
    const marksOf = async (isWanted: boolean) =>
      (await repository.list(() => isWanted)).manifests.find(({ id }) => id === made.id)!.marks;
    expect(await marksOf(true)).toEqual(marks);
    expect(await marksOf(false)).toEqual([0, 5, 95, 99].map((at) => marks[at]));
  });

  it("holds the backups of one cluster", async () => {
    const { store, manifest } = await build();
    const other = new BackupRepository({ cluster: "south", key: undefined }, { store });
    expect(await other.list()).toEqual({
      manifests: [],
      problems: [],
      histories: [],
      covered: [],
      emptyDirectories: [],
      unfinished: [],
    });
    await expect(other.find(manifest.id)).rejects.toThrow(NoSuchBackupError);
    await expect(other.find("../north")).rejects.toThrow(NoSuchBackupError);
  });

  it("says that a newer build is needed", async () => {
    const { store, repository, manifest, data } = await build();
    store.tamper(data, (whole) => {
      whole[9] = 2;
      return whole;
    });
    await expect(readAll(repository, manifest)).rejects.toThrow(BackupFormatError);
    store.tamper(`north/${manifest.id}/manifest`, (whole) =>
      Buffer.from(Buffer.from(whole).toString().replace('"formatVersion":4', '"formatVersion":5')),
    );
    expect((await repository.list()).problems).toMatchObject([{ error: { code: "backup-format" } }]);
  });

  it("reports its progress, and makes no backup of chunks that can't be read back", async () => {
    const store = new MemoryBlobStore();
    const repository = new BackupRepository({ cluster: "north", key: undefined }, { store });
    const phases = new Set<string>();
    await repository.write(sampleHead(), chunksOf(CHUNKS), sampleEnd, ({ phase }) => phases.add(phase));
    expect([...phases]).toEqual(["write", "verify"]);
    const large = new Uint8Array(CHUNK_BYTES_MAX + 1);
    await expect(
      repository.write(sampleHead({ random: "0000000f" }), chunksOf([large]), sampleEnd),
    ).rejects.toThrow(RangeError);
  });

  it("writes the manifest after the data, and only if they can be read back", async () => {
    const store = new MemoryBlobStore();
    const repository = new BackupRepository({ cluster: "north", key: undefined }, { store });
    const writes: string[] = [];
    const write = store.write.bind(store);
    store.write = (name, content) => {
      writes.push(name.split("/").at(-1)!);
      return write(name, content);
    };
    await repository.write(sampleHead(), chunksOf(CHUNKS), sampleEnd);
    expect(writes).toEqual(["data", "manifest"]);
    const marks = Array.from({ length: 100_001 }, (_, at) => ({ time: at, revision: at }));
    const unreadable = repository.write(sampleHead({ random: "00000002" }), chunksOf(CHUNKS), () =>
      sampleEnd({ marks }),
    );
    await expect(unreadable).rejects.toThrow(/its manifest is invalid at marks/);
    expect(writes).toEqual(["data", "manifest", "data"]);
  });

  it("makes no backup if data changed on the way to the store", async () => {
    const store = new MemoryBlobStore();
    const repository = new BackupRepository({ cluster: "north", key: undefined }, { store });
    const head = sampleHead();
    const failing = repository.write(head, chunksOf(CHUNKS), () => {
      store.tamper(`north/${head.id}/data`, (whole) => flipped(whole, 200));
      return sampleEnd();
    });
    await expect(failing).rejects.toThrow(BackupCorruptError);
    expect((await repository.list()).manifests).toEqual([]);
  });

  it("removes the oldest backups first", async () => {
    const store = new MemoryBlobStore();
    const repository = new BackupRepository({ cluster: "north", key: undefined }, { store });
    const late = await repository.write(sampleHead({ createdAt: NOON + 5 }), chunksOf([]), sampleEnd);
    const early = await repository.write(sampleHead({ createdAt: NOON - 5 }), chunksOf([]), sampleEnd);
    expect((await repository.list()).manifests.map(({ id }) => id)).toEqual([early.id, late.id]);
  });
});

function flipped(bytes: Uint8Array, at: number): Uint8Array {
  bytes[at]! ^= 0x20;
  return bytes;
}
