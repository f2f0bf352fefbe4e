import { mkdtempDisposable, readdir, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { listBlobs } from "../testing/blob-store.contract";
import { sampleEnd, sampleHead, NOON } from "../testing/sample-backups";
import { SampleStream } from "../testing/sample-stream";
import { VersionedBlobStore } from "../testing/versioned-blob-store";
import { BackupCatalog } from "./backup-catalog";
import { listClusterNames } from "./backup-listing";
import { BackupRepository } from "./backup-repository";
import { DirectoryBlobStore } from "./blobs/directory-blob-store";
import { findChainToTarget } from "./chain";
import type { Manifest } from "./manifest";
import { planMerge } from "./merge-plan";
import { mergeBackups } from "./segments";

jest.mock("node:zlib", () =>
  jest
    .requireActual<typeof import("../testing/instant-zlib")>("../testing/instant-zlib")
    .instantZlib(jest.requireActual("node:zlib")),
);

const HOUR_MS = 3_600_000;

/** A stream in a bucket with versioning, with the rounds of an agent. */
class Scene {
  readonly store: VersionedBlobStore = new VersionedBlobStore(() => this.stream.state.time);
  readonly stream = new SampleStream(this.store);
  readonly repository = this.stream.repository;
  readonly catalog = new BackupCatalog(this);
  readonly reader = new BackupRepository({ cluster: "north", key: undefined }, this);

  async write(count: number): Promise<Manifest[]> {
    const written: Manifest[] = [];
    while (written.length < count) written.push(await this.stream.writeSegment());
    return written;
  }

  async round(): Promise<void> {
    const { repository, catalog, stream } = this;
    await catalog.refresh();
    for (const backup of catalog.mergedSegments) await catalog.remove(backup);
    await repository.updateMarkers();
    for (let parts = planMerge(catalog.backups); parts.length > 0; parts = planMerge(catalog.backups))
      catalog.add(await mergeBackups(repository, parts, stream.nextIdSuffix()));
  }

  async names(prefix: string): Promise<string[]> {
    return (await listBlobs(this.store, `north/${prefix}`)).map(({ name }) => name);
  }

  async newest(): Promise<number> {
    return await this.stream.restore(findChainToTarget((await this.reader.list()).manifests, "newest"));
  }
}

async function begun(): Promise<Scene> {
  const scene = new Scene();
  await scene.stream.write(undefined);
  return scene;
}

describe("the directories of pieces", () => {
  it("let no listing pass the delete markers of merged pieces, also of those that were merged twice", async () => {
    const scene = await begun();
    const { store, stream, reader } = scene;
    for (let round = 0; round < 13; round += 1) {
      await scene.write(310);
      await scene.round();
    }
    await scene.round();
    await reader.sweep(stream.state.time);
    expect(await listClusterNames(store)).toEqual(["north"]);
    expect(await scene.newest()).toBe(stream.state.index);
    const pieces = (await reader.list()).manifests.map((one) => one.stream!.pieces);
    expect(pieces.filter((count) => count > 1)).toEqual([3600, ...Array<number>(7).fill(60)]);
    expect([store.markers.size, store.scannedMarkers]).toEqual([2 * (67 * 60 + 60), 0]);
  }, 60_000);

  it("are closed an hour after they were emptied, and their writer then begins another", async () => {
    const scene = await begun();
    await scene.write(60);
    for (let round = 0; round < 3; round += 1) await scene.round();
    const [emptied] = await scene.names("open/").then((all) => all.filter((name) => name.includes("single")));
    const directory = emptied!.split("/")[2]!;
    scene.stream.advance(0, HOUR_MS);
    await scene.stream.write(undefined);
    for (let round = 0; round < 4; round += 1) await scene.reader.sweep(scene.stream.state.time);
    expect((await scene.names("")).filter((name) => name.includes(directory))).toEqual([]);
    await scene.write(1);
    expect(await scene.newest()).toBe(scene.stream.state.index);
  });

  it("stay open when another agent first finds them empty, because their writer may not know that yet", async () => {
    const scene = await begun();
    const [first] = await scene.write(1);
    scene.stream.advance(0, 2 * HOUR_MS);
    await scene.stream.write(undefined);
    await scene.reader.remove(first!);
    await scene.reader.sweep(scene.stream.state.time);
    await scene.write(1);
    expect(await scene.newest()).toBe(scene.stream.state.index);
  });

  it("stay open for a piece that comes between the listing and the closing", async () => {
    const scene = await begun();
    const [first] = await scene.write(1);
    await scene.repository.remove(first!);
    scene.stream.advance(0, 2 * HOUR_MS);
    await scene.stream.write(undefined);
    for (let round = 0; round < 3; round += 1) await scene.reader.sweep(scene.stream.state.time);
    const sweep = scene.store.sweep.bind(scene.store);
    scene.store.sweep = () => scene.write(1).then(sweep);
    await scene.reader.sweep(scene.stream.state.time);
    expect(await scene.newest()).toBe(scene.stream.state.index);
  });

  it("still show corrupt pieces and unfinished data that lie before merged ones", async () => {
    const scene = await begun();
    const [, noData, , noManifest] = await scene.write(130);
    await scene.store.delete(`north/${noData!.path}/data`);
    await scene.store.delete(`north/${noManifest!.path}/manifest`);
    for (let round = 0; round < 3; round += 1) await scene.round();
    const { problems, unfinished, manifests } = await scene.reader.list();
    expect([problems.map(({ id }) => id), unfinished]).toEqual([[noData!.id], [noManifest!.id]]);
    expect(manifests.map(({ stream }) => stream!.pieces)).toEqual([1, 1, 1, 1, 60, 60, 1, 1, 1, 1, 1, 1]);
  });

  it("show the pieces of a stream whose full backup is lost", async () => {
    const scene = new Scene();
    const written = await scene.write(2);
    expect(await listClusterNames(scene.store)).toEqual(["north"]);
    expect((await scene.reader.list()).manifests).toEqual(written);
    expect(await scene.reader.find(written[1]!.id)).toEqual(written[1]);
  });

  it("hide no backup if any one of their notes is lost", async () => {
    for (const lost of [/open\/.*\/1$/, /open\/.*\/2$/, /floor-/]) {
      const scene = await begun();
      await scene.write(65);
      for (let round = 0; round < 2; round += 1) await scene.round();
      const notes = (await scene.names("")).filter((name) => lost.test(name));
      expect(notes).not.toEqual([]);
      for (const note of notes) await scene.store.delete(note);
      expect(await scene.newest()).toBe(scene.stream.state.index);
    }
  });

  it("need no notes in a directory, and leave no empty directories", async () => {
    await using directory = await mkdtempDisposable(join(tmpdir(), "pieces-"));
    const stream = new SampleStream(await DirectoryBlobStore.open(directory.path));
    const piece = await stream.writeSegment();
    await rm(join(directory.path, "north/open"), { recursive: true });
    expect((await stream.repository.list()).manifests).toEqual([piece]);
    await stream.repository.remove(piece);
    expect(await readdir(join(directory.path, "north"))).toEqual([]);
  });

  it("keep a slow write visible while later pieces are merged and removed", async () => {
    const scene = await begun();
    const rows = Promise.withResolvers<void>();
    const head = sampleHead({ createdAt: NOON + 1, random: "ffffffff" });
    const chunks = async function* (): AsyncGenerator<Uint8Array> {
      yield await rows.promise.then(() => new Uint8Array(1));
    };
    const slow = scene.repository.write({ ...head, isUrgent: true }, chunks(), sampleEnd);
    await scene.write(61);
    for (const piece of (await scene.repository.list()).manifests.slice(1, 30))
      await scene.repository.remove(piece);
    await scene.repository.updateMarkers();
    rows.resolve();
    const written = await slow;
    expect((await scene.reader.list()).manifests).toContainEqual(written);
  });

  it("let the writer remove the data of a piece that has failed", async () => {
    const scene = new Scene();
    const head = sampleHead();
    const failing = scene.repository.write({ ...head, isUrgent: true }, (async function* () {})(), () => {
      throw new Error("no end");
    });
    await expect(failing).rejects.toThrow("no end");
    await scene.repository.remove(head);
    expect(await scene.names("pieces/")).toEqual([]);
  });
});
