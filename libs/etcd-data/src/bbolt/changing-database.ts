/* eslint-disable quorate/no-blocking-calls -- runs only at process startup, or in a CLI command */
import { statSync } from "node:fs";
import { InputFile } from "../file/input-file";
import { DatabaseReader } from "./database-reader";
import { readMeta } from "./meta-page";
import { META_BYTES, PAGE_HEADER_BYTES } from "./page-layout";

/** Thrown by a read if etcd has committed a transaction since the reader was opened. */
class ConcurrentCommitError extends Error {}

/**
 * Reads, without a lock, a bbolt database that a running etcd may change.
 *
 * bbolt is copy-on-write: the pages of the latest committed transaction are not overwritten by the next
 * transaction. So if the meta pages are unchanged after a page was read, that page belongs to the transaction
 * at which reading began. A defragmentation or a leader's snapshot replaces the whole file, which doesn't
 * affect a file that is already open.
 */
export class ChangingDatabase implements Disposable {
  #openDatabase:
    | { readonly file: InputFile; readonly reader: DatabaseReader; readonly isUnchanged: () => boolean }
    | undefined;

  constructor(readonly path: string) {}

  /**
   * Calls `use` with a reader of the latest committed transaction. If etcd commits meanwhile, a read inside
   * `use` throws, and `use` is called again with a new reader. The data that `use` has read so far is valid
   * for the earlier transaction, so `use` may continue where it stopped.
   *
   * @throws {CorruptDatabaseError}
   */
  read<T>(use: (reader: DatabaseReader) => T): T {
    for (;;) {
      try {
        return use(this.#latestReader());
      } catch (error) {
        if (!(error instanceof ConcurrentCommitError)) throw error;
      }
    }
  }

  [Symbol.dispose](): void {
    this.#openDatabase?.file[Symbol.dispose]();
    this.#openDatabase = undefined;
  }

  #latestReader(): DatabaseReader {
    const openDatabase = this.#openDatabase;
    if (openDatabase?.isUnchanged() && openDatabase.file.inode === statSync(this.path, { bigint: true }).ino)
      return openDatabase.reader;
    this[Symbol.dispose]();
    using stack = new DisposableStack();
    const file = stack.use(new InputFile(this.path));
    const metaPagesAtOpen = Buffer.alloc(readMeta(file.readAt).pageBytes + PAGE_HEADER_BYTES + META_BYTES);
    const metaPagesNow = Buffer.alloc(metaPagesAtOpen.length);
    file.readInto(metaPagesAtOpen, 0);
    const isUnchanged = (): boolean => {
      file.readInto(metaPagesNow, 0);
      return metaPagesNow.equals(metaPagesAtOpen);
    };
    const readAt = (offset: number, length: number): Uint8Array => {
      const bytes = file.readAt(offset, length);
      if (!isUnchanged()) throw new ConcurrentCommitError();
      return bytes;
    };
    const reader = new DatabaseReader({ readAt });
    this.#openDatabase = { file, reader, isUnchanged };
    stack.move();
    return reader;
  }
}
