import { invariant } from "@quorate/base";
import BTree from "sorted-btree";
import { StorageLockedError, StorageWriteError } from "./errors";

/**
 * Keys are strings with one character per byte (`binaryString`). They have the order of the bytes, and
 * comparing them needs no native call.
 */
export type MemoryTree = BTree<string, Uint8Array>;

/** One change of a batch. The disk keeps the bytes of a `put`. */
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
  /** The number of synced states that are kept for {@link MemoryDisk.loseSyncs}. Default 0. */
  readonly syncedKept?: number;
}

/** If there are more unsynced batches, the oldest become durable, as an operating system would do it. */
const UNSYNCED_BATCHES_MAX = 1_000;

/**
 * The disk of a store in memory. It guarantees what a real disk does: batches become durable in order, a sync
 * makes all batches up to it durable, and a crash loses only the last ones after that.
 *
 * ```text
 *   batches    1  2  3(sync)  4  5  6
 *   durable    ------------>
 *   crash(2)   ------------------>       6 is lost; 4 may never be lost without 5 and 6
 * ```
 */
export class MemoryDisk<Column extends string = string> {
  readonly columns: readonly Column[];
  #current: Map<Column, MemoryTree>;
  #durable: Map<Column, MemoryTree>;
  #unsynced: (readonly MemoryOperation<Column>[])[] = [];
  /** Earlier durable states, oldest first. */
  #synced: Map<Column, MemoryTree>[] = [];
  readonly #syncedMax: number;
  #user: MemoryDiskUser | undefined;
  #failing: "no" | "first-reaches" | "yes" = "no";

  constructor(columns: readonly Column[], options: MemoryDiskOptions = {}) {
    this.columns = columns;
    this.#syncedMax = options.syncedKept ?? 0;
    this.#current = new Map(columns.map((column) => [column, new BTree(undefined, compareKeys)]));
    this.#durable = cloneTrees(this.#current);
  }

  /** The maximum number of batches that a crash can lose. */
  get unsyncedBatches(): number {
    return this.#unsynced.length;
  }

  /**
   * A power loss, or the end of the process if all batches are kept. The store that has the disk open is
   * ended without notice. The first `keepUnsynced` (0 to {@link unsyncedBatches}) of the unsynced batches
   * remain.
   */
  crash(keepUnsynced: number): void {
    invariant(
      keepUnsynced >= 0 && keepUnsynced <= this.#unsynced.length,
      "a crash keeps a prefix of the unsynced batches",
      { keepUnsynced, unsynced: this.#unsynced.length },
    );
    for (const operations of this.#unsynced.slice(0, keepUnsynced)) applyAll(this.#durable, operations);
    this.#current = cloneTrees(this.#durable);
    this.#unsynced = [];
    this.#failing = "no";
    const user = this.#user;
    this.#user = undefined;
    user?.end();
  }

  /**
   * Every write fails until the next crash or {@link stopFailing}, as on a full or broken disk.
   *
   * @param storesFirstWrite True: the first failed write is stored anyway, unsynced. Its writer can't know
   *   that.
   */
  failWrites(storesFirstWrite: boolean): void {
    this.#failing = storesFirstWrite ? "first-reaches" : "yes";
  }

  /** Writes succeed again. */
  stopFailing(): void {
    this.#failing = "no";
  }

  /** The number of synced states that {@link loseSyncs} can remove. */
  get syncedKept(): number {
    return this.#synced.length;
  }

  /**
   * Removes the newest `syncs` (0 to {@link syncedKept}) synced states, like a flipped bit in a write-ahead
   * log. The disk must not be open.
   */
  loseSyncs(syncs: number): void {
    invariant(this.#user === undefined && syncs <= this.#synced.length, "a closed disk loses what it kept", {
      syncs,
      kept: this.#synced.length,
    });
    const before = this.#synced.splice(this.#synced.length - syncs)[0];
    if (before === undefined) return;
    this.#durable = before;
    this.#current = cloneTrees(before);
    this.#unsynced = [];
  }

  /**
   * Opens the disk for one user.
   *
   * @throws {StorageLockedError} It is already open.
   */
  lock(user: MemoryDiskUser): void {
    if (this.#user !== undefined)
      throw new StorageLockedError("Cannot open the memory disk: it is open already");
    this.#user = user;
  }

  /** Closes the disk normally, without loss. */
  unlock(user: MemoryDiskUser): void {
    invariant(this.#user === user, "only its user unlocks a disk");
    this.#user = undefined;
    this.#sync();
  }

  /** The current rows of a column. Don't change or keep the tree; clone it for a lasting view. */
  tree(column: Column): MemoryTree {
    const tree = this.#current.get(column);
    invariant(tree !== undefined, "a column is declared before it is used", { column });
    return tree;
  }

  /** The rows of a column that survive the next crash. Don't change or keep the tree. */
  durableTree(column: Column): MemoryTree {
    const tree = this.#durable.get(column);
    invariant(tree !== undefined, "a column is declared before it is used", { column });
    return tree;
  }

  /** Applies a batch. With `sync`, this batch and all before it survive every crash. */
  write(operations: readonly MemoryOperation<Column>[], sync: boolean): void {
    if (this.#failing === "yes") throw new StorageWriteError("The memory disk fails");
    applyAll(this.#current, operations);
    if (this.#failing === "first-reaches") {
      this.#failing = "yes";
      this.#unsynced.push(operations);
      throw new StorageWriteError("The memory disk fails");
    }
    if (sync) return this.#sync();
    this.#unsynced.push(operations);
    if (this.#unsynced.length <= UNSYNCED_BATCHES_MAX) return;
    // Moves half of them at a time, because each move shifts the array.
    const flushed = this.#unsynced.splice(0, UNSYNCED_BATCHES_MAX / 2);
    for (const batch of flushed) applyAll(this.#durable, batch);
  }

  #sync(): void {
    if (this.#syncedMax > 0) {
      this.#synced.push(this.#durable);
      if (this.#synced.length > this.#syncedMax) this.#synced.shift();
    }
    this.#durable = cloneTrees(this.#current);
    this.#unsynced = [];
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

/** O(1) per tree: nodes are shared until one of the trees changes. */
function cloneTrees<Column extends string>(trees: ReadonlyMap<Column, MemoryTree>): Map<Column, MemoryTree> {
  return new Map([...trees].map(([column, tree]) => [column, tree.clone()]));
}

function compareKeys(a: string, b: string): number {
  if (a === b) return 0;
  return a < b ? -1 : 1;
}
