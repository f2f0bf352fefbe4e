import { invariant } from "@quorate/base";
import type { LogIndex } from "@quorate/raft";
import { MemoryDisk } from "../src/memory-disk";
import { MemoryKeyValueStore } from "../src/memory-key-value-store";
import type { SnapshotStorage } from "../src/snapshot-storage";

/** The durable data of a {@link MemorySnapshotStorage}. Open it again to restart the member. */
export class MemoryStatePlace<Column extends string> {
  disk: MemoryDisk<Column>;
  sealed: { readonly index: LogIndex; readonly disk: MemoryDisk<Column> } | undefined;

  constructor(readonly columns: readonly Column[]) {
    this.disk = new MemoryDisk(columns);
  }
}

/** A {@link SnapshotStorage} in memory. Each step calls back before it returns, and is durable then. */
export class MemorySnapshotStorage<Column extends string> implements SnapshotStorage<Column> {
  readonly #place: MemoryStatePlace<Column>;
  #store: MemoryKeyValueStore<Column>;
  #staging: MemoryKeyValueStore<Column> | undefined;

  /** @param compacted The index after which the log begins. A snapshot sealed at this index becomes the state. */
  constructor(place: MemoryStatePlace<Column>, compacted: LogIndex) {
    this.#place = place;
    if (place.sealed?.index === compacted) place.disk = place.sealed.disk;
    place.sealed = undefined;
    this.#store = new MemoryKeyValueStore(place.disk);
  }

  get store(): MemoryKeyValueStore<Column> {
    return this.#store;
  }

  stage(opened: (staging: MemoryKeyValueStore<Column>) => void): void {
    this.discard();
    const staging = new MemoryKeyValueStore<Column>(this.#place.columns);
    this.#staging = staging;
    opened(staging);
  }

  seal(index: LogIndex, sealed: () => void): void {
    invariant(this.#staging !== undefined, "what is sealed was staged");
    void this.#staging[Symbol.asyncDispose](); // in memory this is done and durable when the call returns
    this.#place.sealed = { index, disk: this.#staging.disk };
    this.#staging = undefined;
    sealed();
  }

  install(index: LogIndex, installed: () => void): void {
    const { sealed } = this.#place;
    invariant(sealed?.index === index, "what is installed was sealed", { index, sealed: sealed?.index });
    void this.#store[Symbol.asyncDispose]();
    this.#place.disk = sealed.disk;
    this.#place.sealed = undefined;
    this.#store = new MemoryKeyValueStore(sealed.disk);
    installed();
  }

  discard(): void {
    void this.#staging?.[Symbol.asyncDispose]();
    this.#staging = undefined;
    this.#place.sealed = undefined;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#staging?.[Symbol.asyncDispose]();
    await this.#store[Symbol.asyncDispose]();
  }
}
