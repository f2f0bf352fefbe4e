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
  /**
   * The member's data directory. The state machine's database is in `state/`, and an incoming snapshot is in
   * a sibling directory.
   */
  readonly directory: string;
  /**
   * The index up to which the Raft log is compacted. If a completely received ("sealed") snapshot with this
   * index exists, opening installs it as the state.
   */
  readonly compacted: LogIndex;
  /** Lets another thread read the state's database, but not an incoming snapshot. */
  readonly readLock?: DatabaseReadLock | undefined;
}

const STATE_DIRECTORY = "state";
const INCOMING_SNAPSHOT_DIRECTORY = "state.incoming";
/** The directory that holds the old state after a snapshot has replaced it, until it is deleted. */
const REPLACED_STATE_DIRECTORY = "state.replaced";
/**
 * The name prefix of the directory of a completely received snapshot. The snapshot's log index follows it.
 */
const SEALED_PREFIX = "state.sealed-";

/**
 * A {@link SnapshotStorage} of RocksDB databases. The name of a directory says what it holds, so each step
 * ends with one rename and a sync of the parent directory.
 */
export class RocksSnapshotStorage<Column extends string> implements SnapshotStorage<Column> {
  readonly #options: RocksSnapshotStorageOptions<Column>;
  #store: RocksKeyValueStore<Column>;
  #stagingStore: RocksKeyValueStore<Column> | undefined;
  /**
   * The queue of asynchronous steps, which run one after another. An error in a step isn't caught, and ends
   * the thread.
   */
  #stepQueue: Promise<void> = Promise.resolve();
  /**
   * The number of the current attempt to receive a snapshot. It rises when a snapshot is discarded. Callbacks
   * of earlier attempts are not called any more.
   */
  #receiveAttempt = 0;

  private constructor(options: RocksSnapshotStorageOptions<Column>, store: RocksKeyValueStore<Column>) {
    this.#options = options;
    this.#store = store;
  }

  /**
   * Opens the state's database, and creates an empty one if none exists. First completes or undoes a snapshot
   * installation that a crash has interrupted.
   */
  static async open<Column extends string>(
    options: RocksSnapshotStorageOptions<Column>,
  ): Promise<RocksSnapshotStorage<Column>> {
    const { directory, compacted } = options;
    await makeDirectory(directory);
    if (existsSync(join(directory, `${SEALED_PREFIX}${compacted}`))) await replaceState(directory, compacted);
    await removeLeftovers(directory);
    const store = await openStore(options, STATE_DIRECTORY);
    // RocksDB syncs the files in its directory, but not the directory's entry in the parent directory.
    // Without this sync, a power loss could remove a new state on which the Raft log already relies. The sync
    // runs at each start, because an earlier start may have been killed before syncing.
    await syncDirectoryAsync(directory);
    return new RocksSnapshotStorage(options, store);
  }

  get store(): RocksKeyValueStore<Column> {
    return this.#store;
  }

  stage(onOpened: (staging: KeyValueStore<Column>) => void): void {
    this.discard();
    this.#enqueueStep(async () => {
      this.#stagingStore = await openStore(this.#options, INCOMING_SNAPSHOT_DIRECTORY);
      return () => onOpened(this.#stagingStore!);
    });
  }

  seal(index: LogIndex, onSealed: () => void): void {
    const { directory } = this.#options;
    this.#enqueueStep(async () => {
      invariant(this.#stagingStore !== undefined, "what is sealed was staged");
      await this.#closeStaging();
      await rename(join(directory, INCOMING_SNAPSHOT_DIRECTORY), join(directory, `${SEALED_PREFIX}${index}`));
      await syncDirectoryAsync(directory);
      return onSealed;
    });
  }

  install(index: LogIndex, onInstalled: () => void): void {
    const { directory } = this.#options;
    this.#enqueueStep(async () => {
      await this.#store[Symbol.asyncDispose]();
      await replaceState(directory, index);
      this.#store = await openStore(this.#options, STATE_DIRECTORY);
      return onInstalled;
    });
    this.#enqueueStep(async () => {
      await rm(join(directory, REPLACED_STATE_DIRECTORY), { recursive: true, force: true });
    });
  }

  discard(): void {
    this.#receiveAttempt += 1;
    this.#enqueueStep(async () => {
      await this.#closeStaging();
      await removeLeftovers(this.#options.directory);
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#receiveAttempt += 1;
    await this.#stepQueue;
    await this.#closeStaging();
    await this.#store[Symbol.asyncDispose]();
  }

  /**
   * Queues a step to run after the earlier steps.
   *
   * @param work The step. It may return a completion callback, which is skipped if the snapshot was discarded
   *   or the storage closed meanwhile.
   */
  #enqueueStep(work: () => Promise<(() => void) | void>): void {
    const attempt = this.#receiveAttempt;
    this.#stepQueue = this.#stepQueue.then(async () => {
      const onDone = await work();
      if (onDone !== undefined && attempt === this.#receiveAttempt) onDone();
    });
  }

  async #closeStaging(): Promise<void> {
    const staging = this.#stagingStore;
    this.#stagingStore = undefined;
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
    readLock: name === STATE_DIRECTORY ? readLock : undefined,
  });
}

/**
 * Replaces the state with the completely received ("sealed") snapshot. The function can be repeated after a
 * crash at any point.
 */
async function replaceState(directory: string, index: LogIndex): Promise<void> {
  await rm(join(directory, REPLACED_STATE_DIRECTORY), { recursive: true, force: true });
  if (existsSync(join(directory, STATE_DIRECTORY)))
    await rename(join(directory, STATE_DIRECTORY), join(directory, REPLACED_STATE_DIRECTORY));
  await rename(join(directory, `${SEALED_PREFIX}${index}`), join(directory, STATE_DIRECTORY));
  await syncDirectoryAsync(directory);
}

async function removeLeftovers(directory: string): Promise<void> {
  for (const name of await readdir(directory)) {
    if (
      name === INCOMING_SNAPSHOT_DIRECTORY ||
      name === REPLACED_STATE_DIRECTORY ||
      name.startsWith(SEALED_PREFIX)
    )
      await rm(join(directory, name), { recursive: true, force: true });
  }
}
