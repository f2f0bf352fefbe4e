/* eslint-disable quorate/no-blocking-calls -- a service opens its databases in worker threads */
import { closeSync, openSync, readdirSync, readFileSync, readSync } from "node:fs";
import { join } from "node:path";
import { hasErrorCode } from "@quorate/base";
import { ManifestReader } from "./engine-records";
import { BLOCK_BYTES, HEADER_BYTES, RECORD_TYPE, validRecordLength } from "./wal-check";

// A manifest has the format of a write-ahead log. Its records hold edits, as `VersionEdit::EncodeTo` in
// RocksDB's source writes them.
/**
 * The record types that complete a manifest edit: a whole record, or the last fragment of one that spans
 * blocks.
 */
const FINAL_FRAGMENT_TYPES: readonly number[] = [RECORD_TYPE.whole, RECORD_TYPE.last];

/**
 * Tracks the files that RocksDB needs in order to reopen a database: `CURRENT`, the manifest that `CURRENT`
 * names, and the tables that the manifest names. A running RocksDB doesn't notice their deletion, because it
 * holds open file descriptors. The binding can't list the tables, so this class reads the manifest as it
 * grows.
 */
export class NeededFiles {
  #manifestState = new ManifestReader();
  readonly #blockBuffer = Buffer.alloc(BLOCK_BYTES);
  #manifestName = "";
  #manifestOffset = 0;
  #recordFragments: Uint8Array[] = [];

  constructor(private readonly directory: string) {}

  /** Returns the path of a needed file that is missing, or `undefined` if all exist. */
  findMissing(): string | undefined {
    const missingPaths = this.#listMissing();
    // RocksDB itself may have deleted a table just after the manifest was read. RocksDB records a deletion in
    // the manifest beforehand, so a second check no longer lists such a table.
    return missingPaths.length === 0
      ? undefined
      : this.#listMissing().find((path) => missingPaths.includes(path));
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
    const manifestName = readFileSync(join(this.directory, "CURRENT"), "utf8").trim();
    if (manifestName !== this.#manifestName) {
      this.#manifestName = manifestName;
      this.#manifestOffset = 0;
      this.#recordFragments = [];
      this.#manifestState = new ManifestReader();
    }
    const descriptor = openSync(join(this.directory, manifestName), "r");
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
    const bytesLeftInBlock = BLOCK_BYTES - (this.#manifestOffset % BLOCK_BYTES);
    if (bytesLeftInBlock < HEADER_BYTES) this.#manifestOffset += bytesLeftInBlock;
    const recordLength = validRecordLength(
      this.#blockBuffer,
      0,
      readSync(descriptor, this.#blockBuffer, 0, BLOCK_BYTES, this.#manifestOffset),
    );
    if (recordLength === undefined) return false;
    this.#manifestOffset += recordLength;
    this.#recordFragments.push(Buffer.from(this.#blockBuffer.subarray(HEADER_BYTES, recordLength)));
    if (FINAL_FRAGMENT_TYPES.includes(this.#blockBuffer[HEADER_BYTES - 1]!))
      this.#manifestState.apply(Buffer.concat(this.#recordFragments.splice(0)));
    return true;
  }
}
