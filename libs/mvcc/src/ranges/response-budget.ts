import { isSingleKey } from "../model/key-range";
import { lastVersions } from "./last-keys";
import { openStoredVersions } from "./open-versions";
import { needsNoValues, matchesFilters, sizeInResponse } from "./range-rows";
import { limitsBeforeSorting } from "./sorting";
import type { RangeRequest, Revision } from "../model/types";
import type { ReadView } from "../model/view";

/**
 * The minimum fraction of the response budget that each command gets. This keeps a small response from being
 * deferred just because earlier responses were large.
 */
const COMMAND_FRACTION_MIN = 1 / 256;
/**
 * The limit on the total size of all responses that their clients haven't fetched yet, as a multiple of the
 * budget's `bytesMax`.
 */
const UNSENT_BUDGET_FACTOR = 4;
/**
 * Key-values that are scanned but not returned are charged to the budget with this fraction of their size.
 * They cost time, but no memory.
 */
const SCANNED_BYTES_WEIGHT = 1 / 16;
/** The rows that are read at most to find the last keys of a range. */
const LAST_KEYS_READ_ROWS_MAX = 10_000;

/**
 * A budget for the bytes of key-values that a group of commands, such as an apply batch, reads into memory
 * for its responses. A range that exceeds the budget becomes an `UnreadRange`, and is read later.
 */
export class ResponseBudget {
  /**
   * The total size of the key-values that commands have requested so far, including those that exceeded the
   * budget.
   */
  requestedBytes = 0;
  #remainingBytes: number;

  /**
   * @param unsentBytes The key-values that earlier responses still hold, because their clients haven't
   *   fetched them.
   */
  constructor(
    readonly bytesMax: number,
    unsentBytes = 0,
  ) {
    this.#remainingBytes = Math.max(0, Math.min(bytesMax, UNSENT_BUDGET_FACTOR * bytesMax - unsentBytes));
  }

  /**
   * Starts the next command. If the budget is used up, this refills a small part of it, so that a small
   * response still fits.
   */
  beginCommand(): void {
    this.#remainingBytes = Math.max(this.#remainingBytes, COMMAND_FRACTION_MIN * this.bytesMax);
  }

  /**
   * Charges the budget with the bytes that a range request would read. The bytes are measured without reading
   * large values.
   *
   * @returns False if the budget is exceeded.
   */
  tryCharge(view: ReadView, request: RangeRequest, currentRevision: Revision): boolean {
    if (this.bytesMax === Infinity || request.countOnly) return true;
    const bytes =
      this.#measureLastKeys(view, request, currentRevision) ??
      this.#measureByScan(view, request, currentRevision);
    this.requestedBytes += bytes;
    this.#remainingBytes -= bytes;
    return bytes === 0 || this.#remainingBytes >= 0;
  }

  #measureLastKeys(view: ReadView, request: RangeRequest, currentRevision: Revision): number | undefined {
    if (isSingleKey(request)) return undefined;
    const lastKeysResult = lastVersions(view, request, currentRevision, {
      bytes: Infinity,
      rows: LAST_KEYS_READ_ROWS_MAX,
    });
    return lastKeysResult?.versions.reduce(
      (bytes, version) => bytes + sizeInResponse(version, request.keysOnly),
      0,
    );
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
      let largestMatchBytes = 0;
      let chargedBytes = 0;
      for (let version = versions.next(); version !== undefined; version = versions.next()) {
        const versionSizeBytes = sizeInResponse(version, needsNoValues(request));
        scannedBytes += versionSizeBytes;
        if (matchesFilters(request, version)) {
          matchedBytes += versionSizeBytes;
          largestMatchBytes = Math.max(largestMatchBytes, versionSizeBytes);
          versionsLeft -= 1;
        }
        // A sorted range may return any of its key-values, so assume that each returned key-value is as large
        // as the largest match.
        const returnedBytes =
          request.limit > 0 ? Math.min(matchedBytes, request.limit * largestMatchBytes) : matchedBytes;
        chargedBytes = Math.max(returnedBytes, Math.ceil(SCANNED_BYTES_WEIGHT * scannedBytes));
        if (versionsLeft === 0 || chargedBytes > this.#remainingBytes) break;
      }
      return chargedBytes;
    } finally {
      versions.close();
    }
  }
}
