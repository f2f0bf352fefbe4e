import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  BackupKey,
  BackupRepository,
  findChainToTarget,
  DirectoryBlobStore,
  readChain,
} from "@quorate/backup";
import { restoreState, hashInScratchDirectory } from "@quorate/restore";

const root = mkdtempSync(join(tmpdir(), "quorate-earlier-"));
afterAll(() => rmSync(root, { recursive: true, force: true }));

/** HashKV of the original cluster at each revision. */
const HASHES = { 3: 1700442830, 5: 1134058067 };

// `testdata/format-1` holds a full and an incremental backup in format 1. It must never change.
describe.each([
  ["plain", undefined],
  ["encrypted", new BackupKey(Buffer.alloc(32, 7))],
])("%s backups of format 1", (place, key) => {
  it("are restored to each of their revisions", async () => {
    cpSync(join(__dirname, "testdata/format-1", place), join(root, place), { recursive: true });
    await using store = await DirectoryBlobStore.open(join(root, place));
    const repository = new BackupRepository({ cluster: "north", key }, { store });
    const { manifests, problems } = await repository.list();
    expect([manifests.length, problems]).toEqual([2, []]);
    for (const [revision, hash] of Object.entries(HASHES)) {
      const { chain } = findChainToTarget(manifests, { revision: Number(revision) });
      const backups = chain.map((manifest) => ({ kind: manifest.kind, chunks: repository.read(manifest) }));
      const expected = chain.at(-1)!.hashKv;
      const request = { scratchDirectory: root, backups, revision: Number(revision), expected };
      expect(await hashInScratchDirectory(request)).toBe(hash);
    }
  });
});

// Build 4edbb2b1 wrote them: in state format 3, with a large value, and with users and the key of their
// tokens.
describe("backups with the key of tokens", () => {
  it.each([
    [3, 3932063243],
    [5, 3264738412],
  ])("are restored to revision %d, and no file of the state has the key", async (revision, hash) => {
    const [place, directory] = [join(root, `with-users-${revision}`), mkdtempSync(join(root, "restored-"))];
    cpSync(join(__dirname, "testdata/format-1/with-users"), place, { recursive: true });
    await using store = await DirectoryBlobStore.open(place);
    const repository = new BackupRepository({ cluster: "north", key: undefined }, { store });
    const { chain } = findChainToTarget((await repository.list()).manifests, { revision });
    const chunks: Uint8Array[] = [];
    for await (const chunk of repository.read(chain.at(-1)!)) chunks.push(Uint8Array.from(chunk));
    const [, tokenKey] = /"tokenKey":"(\w{64})"/.exec(Buffer.concat(chunks).toString())!;
    const backups = chain.map((manifest) => ({ kind: manifest.kind, chunks: repository.read(manifest) }));
    expect(await restoreState({ directory, backups, revision })).toMatchObject({ hash });
    const state = join(directory, "state");
    const stored = readdirSync(state)
      .map((name) => readFileSync(join(state, name), "latin1"))
      .join();
    expect([stored.includes('"name":"root"'), stored.includes(tokenKey!)]).toEqual([true, false]);
  });
});

// After the full backup only users changed, and then a key. These files must never change.
describe("backups of format 2", () => {
  it.each([
    [2, 2587454935, 2],
    [3, 1827592406, 3],
  ])("are restored to revision %d with the later users", async (revision, hash, length) => {
    const [place, directory] = [join(root, `format-2-${revision}`), mkdtempSync(join(root, "restored-"))];
    cpSync(join(__dirname, "testdata/format-2"), place, { recursive: true });
    await using store = await DirectoryBlobStore.open(place);
    const repository = new BackupRepository({ cluster: "north", key: undefined }, { store });
    const { chain } = findChainToTarget((await repository.list()).manifests, { revision });
    expect(chain).toHaveLength(length);
    const backups = chain.map((manifest) => ({ kind: manifest.kind, chunks: repository.read(manifest) }));
    expect(await restoreState({ directory, backups, revision })).toMatchObject({ hash });
    const state = join(directory, "state");
    const stored = readdirSync(state).map((name) => readFileSync(join(state, name), "latin1"));
    expect(stored.join()).toContain('"name":"joiner"');
  });
});

// A full backup, 60 merged pieces and two single ones. A lease is granted at revision 3, and revoked at 62.
// These files must never change.
describe("backups of format 3", () => {
  it.each([
    [3, 2645865002, 2],
    [30, 2554173335, 2],
    [63, 704716050, 4],
  ])("are restored to revision %d", async (revision, hash, length) => {
    const place = join(root, `format-3-${revision}`);
    cpSync(join(__dirname, "testdata/format-3"), place, { recursive: true });
    await using store = await DirectoryBlobStore.open(place);
    const repository = new BackupRepository({ cluster: "north", key: undefined }, { store });
    const point = findChainToTarget((await repository.list()).manifests, { revision });
    expect(point.chain.map(({ formatVersion }) => formatVersion)).toEqual(Array(length).fill(3));
    const backups = readChain(repository, point);
    expect(await hashInScratchDirectory({ scratchDirectory: root, backups, revision })).toBe(hash);
  });
});
