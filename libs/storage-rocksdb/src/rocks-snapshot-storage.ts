/* eslint-disable quorate/no-blocking-calls -- a service opens its databases in worker threads */
import { existsSync } from "node:fs";
import { readdir, rename, rm } from "node:fs/promises";
import { join } from "node:path";
import type { LogIndex } from "@quorate/raft";
import { type KeyValueStore, type SnapshotStorage } from "@quorate/storage";
import { invariant } from "@quorate/base";
import { syncDirectoryAsync, makeDirectory } from "@quorate/files";
import type { DatabaseReadLock } from "./database-read-lock";
import { RocksKeyValueStore, type RocksKeyValueStoreOptions } from "./rocks-key-value-store";

export interface RocksSnapshotStorageOptions<Column extends string> extends Omit<
  RocksKeyValueStoreOptions<Column>,
  "directory" | "createIfMissing"
> {
  /** The member's data directory. The state is in `state/`, and a new snapshot in directories beside it. */
  readonly directory: string;
  /** The index after which the log begins. A snapshot sealed at this index becomes the state. */
  readonly compacted: LogIndex;
  /** Lets another thread read the state, but not a new snapshot. */
  readonly readLock?: DatabaseReadLock | undefined;
}

const STATE = "state";
const INCOMING = "state.incoming";
/** The old state until it is deleted. */
const REPLACED = "state.replaced";
const SEALED_PREFIX = "state.sealed-";

/**
 * A {@link SnapshotStorage} of RocksDB databases. The name of a directory says what it holds, so each step
 * ends with one rename and a sync of the parent directory.
 */
export class RocksSnapshotStorage<Column extends string> implements SnapshotStorage<Column> {
  readonly #options: RocksSnapshotStorageOptions<Column>;
  #store: RocksKeyValueStore<Column>;
  #staging: RocksKeyValueStore<Column> | undefined;
  /** Steps run one after another. An error isn't caught and ends the thread. */
  #steps: Promise<void> = Promise.resolve();
  /** Rises when a snapshot is discarded. Callbacks of earlier attempts are not called any more. */
  #attempt = 0;

  private constructor(options: RocksSnapshotStorageOptions<Column>, store: RocksKeyValueStore<Column>) {
    this.#options = options;
    this.#store = store;
  }

  /**
   * Completes or undoes a step that a crash has interrupted. If there is no state, an empty one is created.
   */
  static async open<Column extends string>(
    options: RocksSnapshotStorageOptions<Column>,
  ): Promise<RocksSnapshotStorage<Column>> {
    const { directory, compacted } = options;
    await makeDirectory(directory);
    if (existsSync(join(directory, `${SEALED_PREFIX}${compacted}`))) await replaceState(directory, compacted);
    await removeLeftovers(directory);
    const store = await openStore(options, STATE);
    // The engine syncs the files in its directory, but not the directory's own name. Without this, a power
    // loss could remove a new state on which the log already relies. It happens at each start, because an
    // earlier start may have been killed before it.
    await syncDirectoryAsync(directory);
    return new RocksSnapshotStorage(options, store);
  }

  get store(): RocksKeyValueStore<Column> {
    return this.#store;
  }

  stage(opened: (staging: KeyValueStore<Column>) => void): void {
    this.discard();
    this.#enqueueStep(async () => {
      this.#staging = await openStore(this.#options, INCOMING);
      return () => opened(this.#staging!);
    });
  }

  seal(index: LogIndex, sealed: () => void): void {
    const { directory } = this.#options;
    this.#enqueueStep(async () => {
      invariant(this.#staging !== undefined, "what is sealed was staged");
      await this.#closeStaging();
      await rename(join(directory, INCOMING), join(directory, `${SEALED_PREFIX}${index}`));
      await syncDirectoryAsync(directory);
      return sealed;
    });
  }

  install(index: LogIndex, installed: () => void): void {
    const { directory } = this.#options;
    this.#enqueueStep(async () => {
      await this.#store[Symbol.asyncDispose]();
      await replaceState(directory, index);
      this.#store = await openStore(this.#options, STATE);
      return installed;
    });
    this.#enqueueStep(async () => {
      await rm(join(directory, REPLACED), { recursive: true, force: true });
    });
  }

  discard(): void {
    this.#attempt += 1;
    this.#enqueueStep(async () => {
      await this.#closeStaging();
      await removeLeftovers(this.#options.directory);
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#attempt += 1;
    await this.#steps;
    await this.#closeStaging();
    await this.#store[Symbol.asyncDispose]();
  }

  /**
   * Queues a step behind the earlier ones.
   *
   * @param work Returns a callback, which isn't called if the attempt has ended meanwhile.
   */
  #enqueueStep(work: () => Promise<(() => void) | void>): void {
    const attempt = this.#attempt;
    this.#steps = this.#steps.then(async () => {
      const done = await work();
      if (done !== undefined && attempt === this.#attempt) done();
    });
  }

  async #closeStaging(): Promise<void> {
    const staging = this.#staging;
    this.#staging = undefined;
    await staging?.[Symbol.asyncDispose]();
  }
}

function openStore<Column extends string>(
  { directory, readLock, ...options }: RocksSnapshotStorageOptions<Column>,
  name: string,
): Promise<RocksKeyValueStore<Column>> {
  return RocksKeyValueStore.open({
    ...options,
    directory: join(directory, name),
    createIfMissing: true,
    readLock: name === STATE ? readLock : undefined,
  });
}

/** Makes the sealed snapshot the state. It can be repeated after a crash at any point. */
async function replaceState(directory: string, index: LogIndex): Promise<void> {
  await rm(join(directory, REPLACED), { recursive: true, force: true });
  if (existsSync(join(directory, STATE))) await rename(join(directory, STATE), join(directory, REPLACED));
  await rename(join(directory, `${SEALED_PREFIX}${index}`), join(directory, STATE));
  await syncDirectoryAsync(directory);
}

async function removeLeftovers(directory: string): Promise<void> {
  for (const name of await readdir(directory)) {
    if (name === INCOMING || name === REPLACED || name.startsWith(SEALED_PREFIX))
      await rm(join(directory, name), { recursive: true, force: true });
  }
}
