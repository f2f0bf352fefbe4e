import { invariant } from "@quorate/base";
import BTree from "sorted-btree";
import { StorageLockedError, StorageWriteError } from "./errors";

/**
 * One column of the in-memory disk. Keys are strings with one character per byte (`binaryString`). Such
 * strings sort like the bytes, and comparing them needs no native call.
 */
export type MemoryTree = BTree<string, Uint8Array>;

/** One operation of a write batch. The disk keeps a reference to the value of a `put`, without copying it. */
export type MemoryOperation<Column extends string> =
  | { readonly kind: "put"; readonly column: Column; readonly key: string; readonly value: Uint8Array }
  | { readonly kind: "del"; readonly column: Column; readonly key: string }
  /** All keys from `from` (included) to `to` (excluded). */
  | { readonly kind: "clear"; readonly column: Column; readonly from: string; readonly to: string };

/** The store that has the disk open. The disk calls `end` when the machine crashes. */
export interface MemoryDiskUser {
  readonly end: () => void;
}

export interface MemoryDiskOptions {
  /**
   * How many earlier synced states the disk retains, so that {@link MemoryDisk.loseSyncs} can roll back to
   * them. Default 0.
   */
  readonly syncedKept?: number;
}

/**
 * The maximum number of unsynced batches. Beyond it the oldest batches become durable, as with an operating
 * system's background writeback.
 */
const UNSYNCED_BATCHES_MAX = 1_000;

/**
 * The simulated disk of an in-memory store. It guarantees what a real disk does: batches become durable in
 * order, a sync makes all batches up to it durable, and a crash loses only the newest of the unsynced
 * batches.
 *
 * ```text
 *   batches    1  2  3(sync)  4  5  6
 *   durable    ------------>
 *   crash(2)   ------------------>       6 is lost; 4 may never be lost without 5 and 6
 * ```
 */
export class MemoryDisk<Column extends string = string> {
  readonly columns: readonly Column[];
  #currentTrees: Map<Column, MemoryTree>;
  #durableTrees: Map<Column, MemoryTree>;
  #unsyncedBatches: (readonly MemoryOperation<Column>[])[] = [];
  /** Earlier durable states, oldest first. */
  #earlierDurableStates: Map<Column, MemoryTree>[] = [];
  readonly #earlierDurableStatesMax: number;
  #openStore: MemoryDiskUser | undefined;
  /** Whether writes fail. "first-reaches": they fail, but the next write is stored anyway. */
  #writeFailureMode: "no" | "first-reaches" | "yes" = "no";

  constructor(columns: readonly Column[], options: MemoryDiskOptions = {}) {
    this.columns = columns;
    this.#earlierDurableStatesMax = options.syncedKept ?? 0;
    this.#currentTrees = new Map(columns.map((column) => [column, new BTree(undefined, compareKeys)]));
    this.#durableTrees = cloneTrees(this.#currentTrees);
  }

  /** The maximum number of batches that a crash can lose. */
  get unsyncedBatches(): number {
    return this.#unsyncedBatches.length;
  }

  /**
   * Simulates a power loss, or only a process crash if all unsynced batches are kept. The store that has the
   * disk open becomes unusable. The first `keepUnsynced` unsynced batches (0 to {@link unsyncedBatches})
   * survive.
   */
  crash(keepUnsynced: number): void {
    invariant(
      keepUnsynced >= 0 && keepUnsynced <= this.#unsyncedBatches.length,
      "a crash keeps a prefix of the unsynced batches",
      { keepUnsynced, unsynced: this.#unsyncedBatches.length },
    );
    for (const operations of this.#unsyncedBatches.slice(0, keepUnsynced))
      applyAll(this.#durableTrees, operations);
    this.#currentTrees = cloneTrees(this.#durableTrees);
    this.#unsyncedBatches = [];
    this.#writeFailureMode = "no";
    const user = this.#openStore;
    this.#openStore = undefined;
    user?.end();
  }

  /**
   * Makes every write fail until the next crash or {@link stopFailing}, as on a full or broken disk.
   *
   * @param storesFirstWrite If true, the first failed write is stored anyway, unsynced, although its writer
   *   gets an error.
   */
  failWrites(storesFirstWrite: boolean): void {
    this.#writeFailureMode = storesFirstWrite ? "first-reaches" : "yes";
  }

  /** Writes succeed again. */
  stopFailing(): void {
    this.#writeFailureMode = "no";
  }

  /** The number of synced states that {@link loseSyncs} can remove. */
  get syncedKept(): number {
    return this.#earlierDurableStates.length;
  }

  /**
   * Rolls the disk back by `syncs` syncs (0 to {@link syncedKept}), as a flipped bit in a write-ahead log
   * would. The disk must not be open.
   */
  loseSyncs(syncs: number): void {
    invariant(
      this.#openStore === undefined && syncs <= this.#earlierDurableStates.length,
      "a closed disk loses what it kept",
      {
        syncs,
        kept: this.#earlierDurableStates.length,
      },
    );
    const restoredState = this.#earlierDurableStates.splice(this.#earlierDurableStates.length - syncs)[0];
    if (restoredState === undefined) return;
    this.#durableTrees = restoredState;
    this.#currentTrees = cloneTrees(restoredState);
    this.#unsyncedBatches = [];
  }

  /**
   * Opens the disk for one store.
   *
   * @throws {StorageLockedError} The disk is already open.
   */
  lock(user: MemoryDiskUser): void {
    if (this.#openStore !== undefined)
      throw new StorageLockedError("Cannot open the memory disk: it is open already");
    this.#openStore = user;
  }

  /** Closes the disk normally, without loss. */
  unlock(user: MemoryDiskUser): void {
    invariant(this.#openStore === user, "only its user unlocks a disk");
    this.#openStore = undefined;
    this.#sync();
  }

  /** The current rows of a column. Don't change or keep the tree; clone it for a lasting view. */
  tree(column: Column): MemoryTree {
    const tree = this.#currentTrees.get(column);
    invariant(tree !== undefined, "a column is declared before it is used", { column });
    return tree;
  }

  /** The rows of a column that survive the next crash. Don't change or keep the tree. */
  durableTree(column: Column): MemoryTree {
    const tree = this.#durableTrees.get(column);
    invariant(tree !== undefined, "a column is declared before it is used", { column });
    return tree;
  }

  /** Applies a batch. With `sync`, this batch and all before it survive every crash. */
  write(operations: readonly MemoryOperation<Column>[], sync: boolean): void {
    if (this.#writeFailureMode === "yes") throw new StorageWriteError("The memory disk fails");
    applyAll(this.#currentTrees, operations);
    if (this.#writeFailureMode === "first-reaches") {
      this.#writeFailureMode = "yes";
      this.#unsyncedBatches.push(operations);
      throw new StorageWriteError("The memory disk fails");
    }
    if (sync) return this.#sync();
    this.#unsyncedBatches.push(operations);
    if (this.#unsyncedBatches.length <= UNSYNCED_BATCHES_MAX) return;
    // Makes half of the unsynced batches durable at once, because removing them one by one would shift the
    // array each time.
    const flushed = this.#unsyncedBatches.splice(0, UNSYNCED_BATCHES_MAX / 2);
    for (const batch of flushed) applyAll(this.#durableTrees, batch);
  }

  #sync(): void {
    if (this.#earlierDurableStatesMax > 0) {
      this.#earlierDurableStates.push(this.#durableTrees);
      if (this.#earlierDurableStates.length > this.#earlierDurableStatesMax)
        this.#earlierDurableStates.shift();
    }
    this.#durableTrees = cloneTrees(this.#currentTrees);
    this.#unsyncedBatches = [];
  }
}

function applyAll<Column extends string>(
  trees: ReadonlyMap<Column, MemoryTree>,
  operations: readonly MemoryOperation<Column>[],
): void {
  for (const operation of operations) {
    const tree = trees.get(operation.column);
    invariant(tree !== undefined, "a column is declared before it is used", { column: operation.column });
    if (operation.kind === "put") tree.set(operation.key, operation.value);
    else if (operation.kind === "del") tree.delete(operation.key);
    else if (operation.from < operation.to) tree.deleteRange(operation.from, operation.to, false);
  }
}

/** Clones each column's tree in O(1): the trees share their nodes until one of them changes. */
function cloneTrees<Column extends string>(trees: ReadonlyMap<Column, MemoryTree>): Map<Column, MemoryTree> {
  return new Map([...trees].map(([column, tree]) => [column, tree.clone()]));
}

function compareKeys(a: string, b: string): number {
  if (a === b) return 0;
  return a < b ? -1 : 1;
}
