/* eslint-disable quorate/no-blocking-calls -- a service opens its databases in worker threads */
import { closeSync, openSync, readdirSync, readFileSync, readSync } from "node:fs";
import { join } from "node:path";
import { hasErrorCode } from "@quorate/base";
import { FIRST_TAGS, TAG } from "./engine-records";
import { BLOCK_BYTES, HEADER_BYTES, PART, recordAt } from "./wal-check";

// A manifest has the format of a write-ahead log. Its records hold edits, as `VersionEdit::EncodeTo` in RocksDB's source writes them.
const ENDING_TYPES: readonly number[] = [PART.whole, PART.last];
const [DELETED_TABLE, NEW_TABLE, END_OF_TABLE] = [6, 103, 1];

/**
 * The files that an open database needs to open again: `CURRENT`, the manifest that it names, and the tables that the manifest names.
 * RocksDB goes on through its descriptors when they are deleted. The binding can't list the tables, so this follows the manifest.
 */
export class NeededFiles {
  readonly #tables = new Set<number>();
  readonly #block = Buffer.alloc(BLOCK_BYTES);
  #manifest = "";
  #offset = 0;
  #fragments: Uint8Array[] = [];

  constructor(private readonly directory: string) {}

  /** Returns the path of a needed file that is gone. */
  missing(): string | undefined {
    const suspects = this.#absent();
    // RocksDB may have deleted a file after the manifest was read. It records that first, so a second look clears such a file.
    return suspects.length === 0 ? undefined : this.#absent().find((path) => suspects.includes(path));
  }

  #absent(): string[] {
    try {
      this.#readManifest();
      const names = new Set(readdirSync(this.directory));
      return [...this.#tables]
        .map((table) => `${String(table).padStart(6, "0")}.sst`)
        .filter((name) => !names.has(name))
        .map((name) => join(this.directory, name));
    } catch (error) {
      if (hasErrorCode(error, ["ENOENT"])) return [(error as NodeJS.ErrnoException).path ?? this.directory];
      throw error;
    }
  }

  /** Reads the records that were added since the last call. */
  #readManifest(): void {
    const manifest = readFileSync(join(this.directory, "CURRENT"), "utf8").trim();
    if (manifest !== this.#manifest) {
      [this.#manifest, this.#offset, this.#fragments] = [manifest, 0, []];
      this.#tables.clear();
    }
    const descriptor = openSync(join(this.directory, manifest), "r");
    try {
      while (this.#readRecord(descriptor));
    } finally {
      closeSync(descriptor);
    }
  }

  /** @returns False at the end of the complete records. */
  #readRecord(descriptor: number): boolean {
    const room = BLOCK_BYTES - (this.#offset % BLOCK_BYTES);
    if (room < HEADER_BYTES) this.#offset += room;
    const length = recordAt(this.#block, 0, readSync(descriptor, this.#block, 0, BLOCK_BYTES, this.#offset));
    if (length === undefined) return false;
    this.#offset += length;
    this.#fragments.push(Buffer.from(this.#block.subarray(HEADER_BYTES, length)));
    if (ENDING_TYPES.includes(this.#block[HEADER_BYTES - 1]!))
      applyEdit(Buffer.concat(this.#fragments.splice(0)), this.#tables);
    return true;
  }
}

function applyEdit(edit: Uint8Array, tables: Set<number>): void {
  let at = 0;
  const varint = (): number => {
    for (let value = 0, scale = 1; ; scale *= 128) {
      const byte = edit[at++] ?? 0;
      value += (byte % 128) * scale;
      if (byte < 128) return value;
    }
  };
  const skipString = (): void => {
    const length = varint();
    at += length;
  };
  while (at < edit.length) {
    const tag = varint();
    if (tag === TAG.comparator || tag === TAG.databaseId) skipString();
    else if (FIRST_TAGS.includes(tag)) varint();
    else if (tag === DELETED_TABLE) {
      varint(); // level
      tables.delete(varint());
    } else if (tag === NEW_TABLE) {
      varint(); // level
      tables.add(varint());
      // Its size, its first and last key, and its first and last sequence number.
      for (const skip of [varint, skipString, skipString, varint, varint]) skip();
      while (varint() > END_OF_TABLE) skipString();
    } else return; // all other fields follow the tables
  }
}
