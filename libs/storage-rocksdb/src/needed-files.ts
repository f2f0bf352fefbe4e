/* eslint-disable quorate/no-blocking-calls -- a service opens its databases in worker threads */
import { closeSync, openSync, readdirSync, readFileSync, readSync } from "node:fs";
import { join } from "node:path";
import { hasErrorCode } from "@quorate/base";
import { ManifestReader } from "./engine-records";
import { BLOCK_BYTES, HEADER_BYTES, PART, recordAt } from "./wal-check";

// A manifest has the format of a write-ahead log. Its records hold edits, as `VersionEdit::EncodeTo` in RocksDB's source writes them.
const ENDING_TYPES: readonly number[] = [PART.whole, PART.last];

/**
 * The files that an open database needs to open again: `CURRENT`, the manifest that it names, and the tables that the manifest names.
 * RocksDB goes on through its descriptors when they are deleted. The binding can't list the tables, so this follows the manifest.
 */
export class NeededFiles {
  #edits = new ManifestReader();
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
      return [...this.#edits.tables]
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
      this.#manifest = manifest;
      this.#offset = 0;
      this.#fragments = [];
      this.#edits = new ManifestReader();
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
      this.#edits.apply(Buffer.concat(this.#fragments.splice(0)));
    return true;
  }
}
