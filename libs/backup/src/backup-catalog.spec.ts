import { MemoryBlobStore } from "../testing/memory-blob-store";
import { BackupCatalog } from "./backup-catalog";
import { BackupRepository } from "./backup-repository";
import type { Manifest } from "./manifest";
import { endOf, headOf, NOON } from "../testing/sample-backups";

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
    const head = headOf({ revision, createdAt, clusterId, random });
    return await this.repository.write(head, (async function* () {})(), () => endOf({ revision }));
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

  it("has the newest backup last, also after the cluster was restored to an earlier revision", async () => {
    const scene = new Scene();
    await scene.make(100, NOON);
    await scene.catalog.refresh();
    const back = await scene.make(80, NOON + 1);
    scene.catalog.add(back);
    await scene.catalog.refresh();
    expect(scene.ids.at(-1)).toBe(back.id);
  });

  it("has the backups of the running cluster last, whatever their times are", async () => {
    const scene = new Scene();
    const former = await scene.make(100, NOON);
    const running = await scene.make(5, 0, 0xddn);
    await scene.catalog.refresh();
    expect(scene.ids).toEqual([running.id, former.id]);
    scene.catalog.follow({ clusterId: 0xddn, ancestors: [] });
    expect(scene.ids).toEqual([former.id, running.id]);
  });
});
