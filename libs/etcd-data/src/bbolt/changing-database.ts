/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { statSync } from "node:fs";
import { InputFile } from "../file/input-file";
import { DatabaseReader } from "./database-reader";
import { readMeta } from "./meta-page";
import { META_BYTES, PAGE_HEADER_BYTES } from "./page-layout";

/** etcd has committed since the reader was opened. */
class CommittedMeanwhile extends Error {}

/**
 * A database that a running etcd may change, read without a lock.
 *
 * bbolt never changes a page of its newest transaction, and the next transaction doesn't either. So a page belongs to the transaction at
 * which reading began if the meta pages are still the same after it was read. A defragmentation or a leader's snapshot replaces the whole
 * file, and the open one stays as it was.
 */
export class ChangingDatabase implements Disposable {
  #open:
    { readonly file: InputFile; readonly reader: DatabaseReader; readonly isSame: () => boolean } | undefined;

  constructor(readonly path: string) {}

  /**
   * Calls `use` with the newest transaction. If etcd commits meanwhile, a read in `use` throws, and `use` is called again with another
   * reader. What it has read until then is right for the earlier transaction, so it may go on from there.
   *
   * @throws {DamagedDatabaseError}
   */
  read<T>(use: (reader: DatabaseReader) => T): T {
    for (;;) {
      try {
        return use(this.#newest());
      } catch (error) {
        if (!(error instanceof CommittedMeanwhile)) throw error;
      }
    }
  }

  [Symbol.dispose](): void {
    this.#open?.file[Symbol.dispose]();
    this.#open = undefined;
  }

  #newest(): DatabaseReader {
    const open = this.#open;
    if (open?.isSame() && open.file.inode === statSync(this.path, { bigint: true }).ino) return open.reader;
    this[Symbol.dispose]();
    using stack = new DisposableStack();
    const file = stack.use(new InputFile(this.path));
    const metas = Buffer.alloc(readMeta(file.readAt).pageBytes + PAGE_HEADER_BYTES + META_BYTES);
    const again = Buffer.alloc(metas.length);
    file.readInto(metas, 0);
    const isSame = (): boolean => {
      file.readInto(again, 0);
      return again.equals(metas);
    };
    const readAt = (offset: number, length: number): Uint8Array => {
      const bytes = file.readAt(offset, length);
      if (!isSame()) throw new CommittedMeanwhile();
      return bytes;
    };
    const reader = new DatabaseReader({ readAt });
    this.#open = { file, reader, isSame };
    stack.move();
    return reader;
  }
}
