/* eslint-disable quorate/no-blocking-calls -- runs in the applier thread */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { CorruptJsonError, readJsonFile, writeJsonFile } from "@quorate/storage";
import * as z from "zod";

/**
 * A durable record that this member has reported an entry as impossible to apply. The record holds the
 * entry's index and the attempt number of the last report.
 */
export interface HoldMarker {
  /** The log index of the entry. */
  readonly index: number;
  /** How many times this member has stopped at the entry. The number identifies its newest failure report. */
  readonly attempt: number;
  /**
   * True if this member may have applied the entry before a power loss. Never changes back to false. See
   * `ApplyReport`.
   */
  readonly mayHaveApplied: boolean;
}

/**
 * Stores the hold marker, which names an entry that this member has reported as failing. Because of that
 * report, the other members may have skipped the entry's requests. So this member must not try the entry
 * again before the log has the decision, not even after a restart or a snapshot.
 */
export interface HoldMarkerStore {
  read(): HoldMarker | undefined;
  /** Writes the marker. It is durable when this returns. */
  write(marker: HoldMarker): void;
  clear(): void;
}

export const HOLD_MARKER_FILE = "held-entry.json";
const HOLD_MARKER_JSON = {
  format: 1,
  schema: z.object({ index: z.int(), attempt: z.int(), mayHaveApplied: z.boolean() }),
};

/** Keeps the hold marker (the record of an entry that failed to apply) in a file of the data directory. */
export class FileHoldMarkerStore implements HoldMarkerStore {
  readonly #path: string;

  constructor(directory: string) {
    this.#path = join(directory, HOLD_MARKER_FILE);
  }

  /**
   * @throws {SyntaxError} The file is corrupt. Ignoring it could apply requests that the other members have
   *   skipped.
   */
  read(): HoldMarker | undefined {
    try {
      return readJsonFile(this.#path, HOLD_MARKER_JSON);
    } catch (error) {
      throw error instanceof CorruptJsonError
        ? new SyntaxError(`${this.#path} is corrupt: ${error.message}`)
        : error;
    }
  }

  write(marker: HoldMarker): void {
    writeJsonFile(this.#path, HOLD_MARKER_JSON, marker);
  }

  clear(): void {
    rmSync(this.#path, { force: true });
  }
}
