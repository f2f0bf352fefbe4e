import { isSingleKey } from "../model/key-range";
import { lastVersions } from "./last-keys";
import { openStoredVersions } from "./open-versions";
import { needsNoValues, passes, sizeOf } from "./range-rows";
import { isLimitedFirst } from "./sorting";
import type { RangeRequest, Revision } from "../model/types";
import type { ReadView } from "../model/view";

/** Each command has at least this part of the room, so that a small response needn't wait because the ones before it were large. */
const OWN_PART = 1 / 256;
/** All answers that wait for their clients may together hold this multiple of `bytesMax`. */
const UNSENT_ROOMS = 4;
/** Key-values that are read but not returned take time and no memory. They count with this part of their size. */
const SCANNED_PART = 1 / 16;
/** The rows that are read at most to find the last keys of a range. */
const LAST_ROWS_MAX = 10_000;

/**
 * Limits the bytes of key-values that a group of commands, such as an apply batch, reads into memory for its responses. This limit is the
 * *room*. A range that exceeds it becomes an `UnreadRange`, and is read later.
 */
export class AnswerRoom {
  /** The bytes of the key-values that were measured so far, also of those that did not fit. */
  askedBytes = 0;
  #leftBytes: number;

  /** @param unsentBytes The key-values that earlier responses still hold, because their clients haven't fetched them. */
  constructor(
    readonly bytesMax: number,
    unsentBytes = 0,
  ) {
    this.#leftBytes = Math.max(0, Math.min(bytesMax, UNSENT_ROOMS * bytesMax - unsentBytes));
  }

  beginCommand(): void {
    this.#leftBytes = Math.max(this.#leftBytes, OWN_PART * this.bytesMax);
  }

  /** Takes the room for all that a range must read. Large values are not read for this. @returns False if too little is left. */
  takes(view: ReadView, request: RangeRequest, current: Revision): boolean {
    if (this.bytesMax === Infinity || request.countOnly) return true;
    const bytes = this.#bytesOfLast(view, request, current) ?? this.#bytesOfScan(view, request, current);
    this.askedBytes += bytes;
    this.#leftBytes -= bytes;
    return bytes === 0 || this.#leftBytes >= 0;
  }

  #bytesOfLast(view: ReadView, request: RangeRequest, current: Revision): number | undefined {
    if (isSingleKey(request)) return undefined;
    const last = lastVersions(view, request, current, { bytes: Infinity, rows: LAST_ROWS_MAX });
    return last?.versions.reduce((bytes, version) => bytes + sizeOf(version, request.keysOnly), 0);
  }

  /** Stops once the room is exceeded. */
  #bytesOfScan(view: ReadView, request: RangeRequest, current: Revision): number {
    // One key beyond the limit is read, to tell whether there are more.
    let wanted = request.limit > 0 && isLimitedFirst(request) ? request.limit + 1 : Infinity;
    const at = request.revision > 0 ? request.revision : current;
    const versions = openStoredVersions(view, request, at, current, wanted);
    try {
      let scanned = 0;
      let passed = 0;
      let largest = 0;
      let bytes = 0;
      for (let version = versions.next(); version !== undefined; version = versions.next()) {
        const size = sizeOf(version, needsNoValues(request));
        scanned += size;
        if (passes(request, version)) {
          passed += size;
          largest = Math.max(largest, size);
          wanted -= 1;
        }
        // A sorted range may return any of its keys, so each counts like the largest.
        const returned = request.limit > 0 ? Math.min(passed, request.limit * largest) : passed;
        bytes = Math.max(returned, Math.ceil(SCANNED_PART * scanned));
        if (wanted === 0 || bytes > this.#leftBytes) break;
      }
      return bytes;
    } finally {
      versions.close();
    }
  }
}
