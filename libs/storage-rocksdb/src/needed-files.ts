/* eslint-disable quorate/no-blocking-calls -- a service opens its databases in worker threads */
import { closeSync, openSync, readdirSync, readFileSync, readSync } from "node:fs";
import { join } from "node:path";
import { hasErrorCode } from "@quorate/base";
import { ManifestReader } from "./engine-records";
import { BLOCK_BYTES, HEADER_BYTES, RECORD_TYPE, validRecordLength } from "./wal-check";

// A manifest has the format of a write-ahead log. Its records hold edits, as `VersionEdit::EncodeTo` in
// RocksDB's source writes them.
const FINAL_FRAGMENT_TYPES: readonly number[] = [RECORD_TYPE.whole, RECORD_TYPE.last];

/**
 * The files that an open database needs to open again: `CURRENT`, the manifest that it names, and the tables
 * that the manifest names. RocksDB goes on through its descriptors when they are deleted. The binding can't
 * list the tables, so this follows the manifest.
 */
export class NeededFiles {
  #manifestState = new ManifestReader();
  readonly #block = Buffer.alloc(BLOCK_BYTES);
  #manifestName = "";
  #offset = 0;
  #fragments: Uint8Array[] = [];

  constructor(private readonly directory: string) {}

  /** Returns the path of a needed file that is gone. */
  findMissing(): string | undefined {
    const suspects = this.#listMissing();
    // RocksDB may have deleted a file after the manifest was read. It records that first, so a second check
    // clears such a file.
    return suspects.length === 0 ? undefined : this.#listMissing().find((path) => suspects.includes(path));
  }

  #listMissing(): string[] {
    try {
      this.#readManifest();
      const names = new Set(readdirSync(this.directory));
      return [...this.#manifestState.tables]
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
    if (manifest !== this.#manifestName) {
      this.#manifestName = manifest;
      this.#offset = 0;
      this.#fragments = [];
      this.#manifestState = new ManifestReader();
    }
    const descriptor = openSync(join(this.directory, manifest), "r");
    try {
      while (this.#readRecord(descriptor));
    } finally {
      closeSync(descriptor);
    }
  }

  /**
   * Reads the next record of the manifest.
   *
   * @returns False at the end of the complete records.
   */
  #readRecord(descriptor: number): boolean {
    const bytesLeftInBlock = BLOCK_BYTES - (this.#offset % BLOCK_BYTES);
    if (bytesLeftInBlock < HEADER_BYTES) this.#offset += bytesLeftInBlock;
    const length = validRecordLength(
      this.#block,
      0,
      readSync(descriptor, this.#block, 0, BLOCK_BYTES, this.#offset),
    );
    if (length === undefined) return false;
    this.#offset += length;
    this.#fragments.push(Buffer.from(this.#block.subarray(HEADER_BYTES, length)));
    if (FINAL_FRAGMENT_TYPES.includes(this.#block[HEADER_BYTES - 1]!))
      this.#manifestState.apply(Buffer.concat(this.#fragments.splice(0)));
    return true;
  }
}
