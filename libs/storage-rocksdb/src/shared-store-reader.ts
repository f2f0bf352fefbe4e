import type { KeyValueStore } from "@quorate/storage";
import type { DatabaseReadLock } from "./database-read-lock";
import { NativeDatabase } from "./native-database";

/** The operations on a store of another thread. */
export type KeyValueReads<Column extends string> = Pick<KeyValueStore<Column>, "get" | "getMany" | "scan">;

/** Reads a store that another thread has opened and may close or replace at any time. */
export class SharedStoreReader<Column extends string> {
  readonly #readLock: DatabaseReadLock;
  #attached: { readonly generation: number; readonly database: NativeDatabase } | undefined;

  constructor(readLock: DatabaseReadLock) {
    this.#readLock = readLock;
  }

  /**
   * @param work Must be short and must not keep the store, because the owner can't close it meanwhile.
   * @returns `undefined` if the store is not open.
   */
  read<Result>(work: (store: KeyValueReads<Column>) => Result): Result | undefined {
    const shared = this.#readLock.enter();
    if (shared === undefined) return undefined;
    try {
      const { generation, handle } = shared;
      if (this.#attached?.generation !== generation) {
        this.#attached = { generation, database: NativeDatabase.attach(handle) };
      }
      const { database } = this.#attached;
      try {
        return work({
          get: (column, key) => database.getMany(column, [key])[0],
          getMany: (column, keys) => database.getMany(column, keys),
          scan: (column, from, to, options = {}) => database.scan(column, from, to, options),
        });
      } finally {
        database.closeIterators();
      }
    } finally {
      this.#readLock.leave();
    }
  }
}
