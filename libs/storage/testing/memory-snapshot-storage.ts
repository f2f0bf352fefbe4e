import { invariant } from "@quorate/base";
import type { LogIndex } from "@quorate/raft";
import { MemoryDisk } from "../src/memory-disk";
import { MemoryKeyValueStore } from "../src/memory-key-value-store";
import type { SnapshotStorage } from "../src/snapshot-storage";

/** The durable data of a {@link MemorySnapshotStorage}. Open it again to restart the member. */
export class MemoryStateDisks<Column extends string> {
  disk: MemoryDisk<Column>;
  sealed: { readonly index: LogIndex; readonly disk: MemoryDisk<Column> } | undefined;

  constructor(readonly columns: readonly Column[]) {
    this.disk = new MemoryDisk(columns);
  }
}

/** A {@link SnapshotStorage} in memory. Each step calls back before it returns, and is durable then. */
export class MemorySnapshotStorage<Column extends string> implements SnapshotStorage<Column> {
  readonly #disks: MemoryStateDisks<Column>;
  #store: MemoryKeyValueStore<Column>;
  #staging: MemoryKeyValueStore<Column> | undefined;

  /**
   * @param compacted The index after which the log begins. A snapshot sealed at this index becomes the state.
   */
  constructor(disks: MemoryStateDisks<Column>, compacted: LogIndex) {
    this.#disks = disks;
    if (disks.sealed?.index === compacted) disks.disk = disks.sealed.disk;
    disks.sealed = undefined;
    this.#store = new MemoryKeyValueStore(disks.disk);
  }

  get store(): MemoryKeyValueStore<Column> {
    return this.#store;
  }

  stage(opened: (staging: MemoryKeyValueStore<Column>) => void): void {
    this.discard();
    const staging = new MemoryKeyValueStore<Column>(this.#disks.columns);
    this.#staging = staging;
    opened(staging);
  }

  seal(index: LogIndex, sealed: () => void): void {
    invariant(this.#staging !== undefined, "what is sealed was staged");
    void this.#staging[Symbol.asyncDispose](); // in memory this is done and durable when the call returns
    this.#disks.sealed = { index, disk: this.#staging.disk };
    this.#staging = undefined;
    sealed();
  }

  install(index: LogIndex, installed: () => void): void {
    const { sealed } = this.#disks;
    invariant(sealed?.index === index, "what is installed was sealed", { index, sealed: sealed?.index });
    void this.#store[Symbol.asyncDispose]();
    this.#disks.disk = sealed.disk;
    this.#disks.sealed = undefined;
    this.#store = new MemoryKeyValueStore(sealed.disk);
    installed();
  }

  discard(): void {
    void this.#staging?.[Symbol.asyncDispose]();
    this.#staging = undefined;
    this.#disks.sealed = undefined;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#staging?.[Symbol.asyncDispose]();
    await this.#store[Symbol.asyncDispose]();
  }
}
