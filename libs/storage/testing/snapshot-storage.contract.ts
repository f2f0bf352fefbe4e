import { textOf, utf8 } from "@quorate/base";
import type { LogIndex } from "@quorate/raft";
import type { KeyValueStore } from "../src/key-value-store";
import type { SnapshotStorage } from "../src/snapshot-storage";

type Column = "a" | "b";

/** The state of one member. It can be opened again after it was closed. */
export interface SnapshotStoragePlace {
  open(compacted: LogIndex): Promise<SnapshotStorage<Column>>;
}

/**
 * Tests that every {@link SnapshotStorage} must pass. Call it at the top level of a spec file. Closing and opening again stands for
 * a crash, because a finished step is durable.
 *
 * @param newPlace Makes an empty place with the columns "a" and "b". Called once per test.
 */
export function snapshotStorageContract(name: string, newPlace: () => Promise<SnapshotStoragePlace>): void {
  describe(`${name} as a SnapshotStorage`, () => {
    const SNAPSHOT = 7 as LogIndex;
    const NONE = 0 as LogIndex;
    let place: SnapshotStoragePlace;
    let storage: SnapshotStorage<Column>;

    beforeEach(async () => {
      place = await newPlace();
      storage = await place.open(NONE);
      put(storage.store, "old");
    });

    afterEach(async () => {
      await storage[Symbol.asyncDispose]();
    });

    const staged = async (text: string): Promise<void> => {
      const staging = await new Promise<KeyValueStore<Column>>((opened) => storage.stage(opened));
      put(staging, text);
    };
    const sealed = async (text: string): Promise<void> => {
      await staged(text);
      await new Promise<void>((done) => storage.seal(SNAPSHOT, done));
    };
    const reopened = async (compacted: LogIndex): Promise<string> => {
      await storage[Symbol.asyncDispose]();
      storage = await place.open(compacted);
      return got(storage.store);
    };

    it("replaces the state by a snapshot, also for later starts", async () => {
      await sealed("new");
      expect(got(storage.store)).toBe("old");

      await new Promise<void>((done) => storage.install(SNAPSHOT, done));

      expect(got(storage.store)).toBe("new");
      expect(storage.store.get("b", utf8("b"))).toBeUndefined();
      expect(await reopened(SNAPSHOT)).toBe("new");
      put(storage.store, "newer");
      expect(await reopened(9 as LogIndex)).toBe("newer");
    });

    it("loses only a staged snapshot in a crash before it is sealed", async () => {
      await staged("new");

      expect(await reopened(NONE)).toBe("old");
    });

    it("keeps the old state after a crash before the log begins after the snapshot", async () => {
      await sealed("new");

      expect(await reopened(NONE)).toBe("old");
      expect(await reopened(SNAPSHOT)).toBe("old"); // the snapshot was deleted at the start before
    });

    it("has the new state after a crash later than that", async () => {
      await sealed("new");

      expect(await reopened(SNAPSHOT)).toBe("new");
      expect(await reopened(SNAPSHOT)).toBe("new");
    });

    it("can discard a staged or sealed snapshot and begin again", async () => {
      await staged("first");
      storage.discard();
      await sealed("second");
      storage.discard();
      await staged("third");
      await sealed("fourth");
      await new Promise<void>((done) => storage.install(SNAPSHOT, done));

      expect(got(storage.store)).toBe("fourth");
    });

    it("installs several snapshots one after another", async () => {
      for (const text of ["first", "second"]) {
        await sealed(text);
        await new Promise<void>((done) => storage.install(SNAPSHOT, done));
        expect(got(storage.store)).toBe(text);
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

function got(store: KeyValueStore<Column>): string {
  return textOf(store.get("a", KEY) ?? utf8("nothing"));
}
