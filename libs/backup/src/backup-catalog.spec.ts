import { MemoryBlobStore } from "../testing/memory-blob-store";
import { BackupCatalog } from "./backup-catalog";
import { BackupRepository } from "./backup-repository";
import { FIRST_BRANCH } from "./histories";
import type { Manifest } from "./manifest";
import { sampleEnd, sampleHead, NOON } from "../testing/sample-backups";

/** A store that counts its reads, and a catalog of it. */
class Scene {
  readonly store = new MemoryBlobStore(() => NOON);
  readonly repository = new BackupRepository({ cluster: "north", key: undefined }, { store: this.store });
  readonly catalog = new BackupCatalog(this);
  reads = 0;
  #made = 0;

  constructor() {
    const read = this.store.read.bind(this.store);
    this.store.read = (name) => {
      this.reads += 1;
      return read(name);
    };
  }

  async make(revision: number, createdAt: number, clusterId = 0xc1n): Promise<Manifest> {
    const random = (this.#made += 1).toString(16).padStart(8, "0");
    const head = sampleHead({ revision, createdAt, clusterId, random });
    return await this.repository.write(head, (async function* () {})(), () => sampleEnd({ revision }));
  }

  get ids(): string[] {
    return this.catalog.backups.map(({ id }) => id);
  }
}

describe("BackupCatalog", () => {
  it("reads each backup once, and finds backups that others have added or removed", async () => {
    const scene = new Scene();
    const made = [await scene.make(10, NOON), await scene.make(20, NOON + 1)];
    scene.reads = 0;
    expect(await scene.catalog.refresh()).toEqual([]);
    expect(scene.reads).toBe(2);
    made.push(await scene.make(30, NOON + 2));
    await scene.repository.remove(made[0]!);
    scene.reads = 0;
    await scene.catalog.refresh();
    expect([scene.reads, scene.ids]).toEqual([1, made.slice(1).map(({ id }) => id)]);
  });

  it("notices that the manifest of a backup it has just added is cut short", async () => {
    const scene = new Scene();
    const [whole, cut] = [await scene.make(10, NOON), await scene.make(20, NOON + 1)];
    for (const manifest of [whole, cut]) scene.catalog.add(manifest);
    scene.store.tamper(`north/${cut.id}/manifest`, (bytes) => bytes.subarray(0, 100));
    scene.reads = 0;
    await scene.catalog.refresh();
    expect([scene.reads, scene.ids]).toEqual([1, [whole.id]]);
  });

  it("has the backups that a restore would take, until it knows the running cluster", async () => {
    const scene = new Scene();
    const former = await scene.make(100, NOON);
    const running = await scene.make(5, 0, 0xddn);
    await scene.catalog.refresh();
    expect(scene.ids).toEqual([former.id]);
    scene.catalog.setRunningCluster({ lineage: { clusterId: 0xddn, ancestors: [] }, branch: FIRST_BRANCH });
    expect(scene.ids).toEqual([running.id]);
  });
});
