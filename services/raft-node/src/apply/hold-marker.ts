/* eslint-disable quorate/no-blocking-calls -- runs in the applier thread */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { CorruptJsonError, readJsonFile, writeJsonFile } from "@quorate/storage";
import * as z from "zod";

/**
 * A durable record of the entry that this member has reported as one that it can't apply, with the attempt
 * number of its last report.
 */
export interface HoldMarker {
  readonly index: number;
  readonly attempt: number;
  /** See `ApplyReport`. Never changes back to false. */
  readonly mayHaveApplied: boolean;
}

/**
 * Stores the hold marker. A member that has reported an entry must not try it again before the log allows it,
 * not even after a restart or on another state. Because of the report the other members may have voided the
 * entry.
 */
export interface HoldMarkerStore {
  read(): HoldMarker | undefined;
  /** Writes the marker. It is durable when this returns. */
  write(marker: HoldMarker): void;
  clear(): void;
}

export const HOLD_FILE = "held-entry.json";
const HOLD_JSON = {
  format: 1,
  schema: z.object({ index: z.int(), attempt: z.int(), mayHaveApplied: z.boolean() }),
};

/** Keeps the hold marker in a file of the data directory, beside the databases. */
export class FileHoldMarkerStore implements HoldMarkerStore {
  readonly #path: string;

  constructor(directory: string) {
    this.#path = join(directory, HOLD_FILE);
  }

  /**
   * @throws {SyntaxError} The file is corrupt. Ignoring it could apply requests that the other members have
   *   voided.
   */
  read(): HoldMarker | undefined {
    try {
      return readJsonFile(this.#path, HOLD_JSON);
    } catch (error) {
      throw error instanceof CorruptJsonError
        ? new SyntaxError(`${this.#path} is corrupt: ${error.message}`)
        : error;
    }
  }

  write(marker: HoldMarker): void {
    writeJsonFile(this.#path, HOLD_JSON, marker);
  }

  clear(): void {
    rmSync(this.#path, { force: true });
  }
}
