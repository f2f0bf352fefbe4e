import type { KeyValueStore } from "@quorate/storage";
import type { DatabaseReadLock } from "./database-read-lock";
import { NativeDatabase } from "./native-database";

/** The read operations that are available on a store that another thread owns. */
export type KeyValueReads<Column extends string> = Pick<KeyValueStore<Column>, "get" | "getMany" | "scan">;

/** Reads a store that another thread has opened and may close or replace at any time. */
export class SharedStoreReader<Column extends string> {
  readonly #readLock: DatabaseReadLock;
  #attachedDatabase: { readonly generation: number; readonly database: NativeDatabase } | undefined;

  constructor(readLock: DatabaseReadLock) {
    this.#readLock = readLock;
  }

  /**
   * Runs `work` on the store while holding the read lock.
   *
   * @param work Must be short and must not keep a reference to the store, because the owning thread can't
   *   close the store meanwhile.
   * @returns `undefined` if the store is not open.
   */
  read<Result>(work: (store: KeyValueReads<Column>) => Result): Result | undefined {
    const sharedDatabase = this.#readLock.enter();
    if (sharedDatabase === undefined) return undefined;
    try {
      const { generation, handle } = sharedDatabase;
      if (this.#attachedDatabase?.generation !== generation) {
        this.#attachedDatabase = { generation, database: NativeDatabase.attach(handle) };
      }
      const { database } = this.#attachedDatabase;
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
