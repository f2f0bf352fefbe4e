import { decodeUtf8, utf8 } from "@quorate/base";
import type { LogIndex } from "@quorate/raft";
import type { KeyValueStore } from "../src/key-value-store";
import type { SnapshotStorage } from "../src/snapshot-storage";

type Column = "a" | "b";

/** The state of one member. It can be opened again after it was closed. */
export interface SnapshotStorageFixture {
  open(compacted: LogIndex): Promise<SnapshotStorage<Column>>;
}

/**
 * Tests that every {@link SnapshotStorage} must pass. Call it at the top level of a spec file. Closing and
 * opening again stands for a crash, because a finished step is durable.
 *
 * @param newFixture Makes an empty fixture with the columns "a" and "b". Called once per test.
 */
export function snapshotStorageContract(
  name: string,
  newFixture: () => Promise<SnapshotStorageFixture>,
): void {
  describe(`${name} as a SnapshotStorage`, () => {
    const SNAPSHOT = 7 as LogIndex;
    const NONE = 0 as LogIndex;
    let fixture: SnapshotStorageFixture;
    let storage: SnapshotStorage<Column>;

    beforeEach(async () => {
      fixture = await newFixture();
      storage = await fixture.open(NONE);
      put(storage.store, "old");
    });

    afterEach(async () => {
      await storage[Symbol.asyncDispose]();
    });

    const stageSnapshot = async (text: string): Promise<void> => {
      const staging = await new Promise<KeyValueStore<Column>>((opened) => storage.stage(opened));
      put(staging, text);
    };
    const sealSnapshot = async (text: string): Promise<void> => {
      await stageSnapshot(text);
      await new Promise<void>((done) => storage.seal(SNAPSHOT, done));
    };
    const reopenAndRead = async (compacted: LogIndex): Promise<string> => {
      await storage[Symbol.asyncDispose]();
      storage = await fixture.open(compacted);
      return readText(storage.store);
    };

    it("replaces the state by a snapshot, also for later starts", async () => {
      await sealSnapshot("new");
      expect(readText(storage.store)).toBe("old");

      await new Promise<void>((done) => storage.install(SNAPSHOT, done));

      expect(readText(storage.store)).toBe("new");
      expect(storage.store.get("b", utf8("b"))).toBeUndefined();
      expect(await reopenAndRead(SNAPSHOT)).toBe("new");
      put(storage.store, "newer");
      expect(await reopenAndRead(9 as LogIndex)).toBe("newer");
    });

    it("loses only a staged snapshot in a crash before it is sealed", async () => {
      await stageSnapshot("new");

      expect(await reopenAndRead(NONE)).toBe("old");
    });

    it("keeps the old state after a crash before the log begins after the snapshot", async () => {
      await sealSnapshot("new");

      expect(await reopenAndRead(NONE)).toBe("old");
      expect(await reopenAndRead(SNAPSHOT)).toBe("old"); // the snapshot was deleted at the start before
    });

    it("has the new state after a crash later than that", async () => {
      await sealSnapshot("new");

      expect(await reopenAndRead(SNAPSHOT)).toBe("new");
      expect(await reopenAndRead(SNAPSHOT)).toBe("new");
    });

    it("can discard a staged or sealed snapshot and begin again", async () => {
      await stageSnapshot("first");
      storage.discard();
      await sealSnapshot("second");
      storage.discard();
      await stageSnapshot("third");
      await sealSnapshot("fourth");
      await new Promise<void>((done) => storage.install(SNAPSHOT, done));

      expect(readText(storage.store)).toBe("fourth");
    });

    it("installs several snapshots one after another", async () => {
      for (const text of ["first", "second"]) {
        await sealSnapshot(text);
        await new Promise<void>((done) => storage.install(SNAPSHOT, done));
        expect(readText(storage.store)).toBe(text);
      }
    });
  });
}

const KEY = utf8("key");

function put(store: KeyValueStore<Column>, text: string): void {
  const batch = store.batch();
  batch.put("a", KEY, utf8(text));
  if (text === "old") batch.put("b", utf8("b"), utf8("only in the old one"));
  batch.write({ sync: true });
}

function readText(store: KeyValueStore<Column>): string {
  return decodeUtf8(store.get("a", KEY) ?? utf8("nothing"));
}
