import { isSingleKey } from "../model/key-range";
import { lastVersions } from "./last-keys";
import { openStoredVersions } from "./open-versions";
import { needsNoValues, matchesFilters, sizeInResponse } from "./range-rows";
import { limitsBeforeSorting } from "./sorting";
import type { RangeRequest, Revision } from "../model/types";
import type { ReadView } from "../model/view";

/**
 * The fraction of the budget that each command gets at least, so that a small response isn't deferred because
 * earlier ones were large.
 */
const COMMAND_FRACTION_MIN = 1 / 256;
/** The limit for all responses that their clients haven't fetched yet, as a multiple of `bytesMax`. */
const UNSENT_BUDGET_FACTOR = 4;
/**
 * The fraction of their size with which key-values count if they are read but not returned. They cost time,
 * but no memory.
 */
const SCANNED_FRACTION = 1 / 16;
/** The rows that are read at most to find the last keys of a range. */
const LAST_ROWS_MAX = 10_000;

/**
 * A budget for the bytes of key-values that a group of commands, such as an apply batch, reads into memory
 * for its responses. A range that exceeds the budget becomes an `UnreadRange`, and is read later.
 */
export class ResponseBudget {
  /** The bytes of the key-values that were measured so far, also of those that did not fit. */
  requestedBytes = 0;
  #leftBytes: number;

  /**
   * @param unsentBytes The key-values that earlier responses still hold, because their clients haven't
   *   fetched them.
   */
  constructor(
    readonly bytesMax: number,
    unsentBytes = 0,
  ) {
    this.#leftBytes = Math.max(0, Math.min(bytesMax, UNSENT_BUDGET_FACTOR * bytesMax - unsentBytes));
  }

  beginCommand(): void {
    this.#leftBytes = Math.max(this.#leftBytes, COMMAND_FRACTION_MIN * this.bytesMax);
  }

  /**
   * Charges the budget for all that a range must read. Large values are not read for this.
   *
   * @returns False if the budget is exceeded.
   */
  tryCharge(view: ReadView, request: RangeRequest, currentRevision: Revision): boolean {
    if (this.bytesMax === Infinity || request.countOnly) return true;
    const bytes =
      this.#measureLastKeys(view, request, currentRevision) ??
      this.#measureByScan(view, request, currentRevision);
    this.requestedBytes += bytes;
    this.#leftBytes -= bytes;
    return bytes === 0 || this.#leftBytes >= 0;
  }

  #measureLastKeys(view: ReadView, request: RangeRequest, currentRevision: Revision): number | undefined {
    if (isSingleKey(request)) return undefined;
    const last = lastVersions(view, request, currentRevision, { bytes: Infinity, rows: LAST_ROWS_MAX });
    return last?.versions.reduce((bytes, version) => bytes + sizeInResponse(version, request.keysOnly), 0);
  }

  /** Measures a range by scanning it, and stops once the budget is exceeded. */
  #measureByScan(view: ReadView, request: RangeRequest, currentRevision: Revision): number {
    // One key beyond the limit is read, to tell whether there are more.
    let versionsLeft = request.limit > 0 && limitsBeforeSorting(request) ? request.limit + 1 : Infinity;
    const revision = request.revision > 0 ? request.revision : currentRevision;
    const versions = openStoredVersions(view, request, revision, currentRevision, versionsLeft);
    try {
      let scannedBytes = 0;
      let matchedBytes = 0;
      let largest = 0;
      let bytes = 0;
      for (let version = versions.next(); version !== undefined; version = versions.next()) {
        const size = sizeInResponse(version, needsNoValues(request));
        scannedBytes += size;
        if (matchesFilters(request, version)) {
          matchedBytes += size;
          largest = Math.max(largest, size);
          versionsLeft -= 1;
        }
        // A sorted range may return any of its keys, so each counts like the largest.
        const returnedBytes =
          request.limit > 0 ? Math.min(matchedBytes, request.limit * largest) : matchedBytes;
        bytes = Math.max(returnedBytes, Math.ceil(SCANNED_FRACTION * scannedBytes));
        if (versionsLeft === 0 || bytes > this.#leftBytes) break;
      }
      return bytes;
    } finally {
      versions.close();
    }
  }
}
