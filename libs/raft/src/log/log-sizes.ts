import type { Entry, LogIndex } from "../types";
import { entrySize } from "./entry-size";

/**
 * Entry sizes are summed in groups of about this many bytes. That is exact enough, and needs less memory than
 * one size per entry.
 */
const GROUP_BYTES = 64 * 1024;

interface EntryGroup {
  readonly first: LogIndex;
  bytes: number;
}

/**
 * Tracks the size in bytes of the newest part of the log. Older entries that were not loaded at startup are
 * not counted.
 */
export class LogSizes {
  #groups: EntryGroup[] = [];

  append(entry: Entry): void {
    const lastGroup = this.#groups[this.#groups.length - 1];
    if (lastGroup === undefined || lastGroup.bytes >= GROUP_BYTES) {
      this.#groups.push({ first: entry.index, bytes: entrySize(entry) });
    } else lastGroup.bytes += entrySize(entry);
  }

  /**
   * Forgets the entries from `index` on. A group that is cut in the middle keeps its full size. The total is
   * then too high for a while, so compaction keeps a little less of the log.
   */
  truncateFrom(index: LogIndex): void {
    while (this.#groups.length > 0 && this.#groups[this.#groups.length - 1]!.first >= index)
      this.#groups.pop();
  }

  compactTo(index: LogIndex): void {
    const firstKept = this.#groups.findIndex(
      (_, position) => (this.#groups[position + 1]?.first ?? Infinity) > index + 1,
    );
    this.#groups = firstKept === -1 || index === Infinity ? [] : this.#groups.slice(firstKept);
  }

  /**
   * Returns the first index of the longest log suffix (in whole groups) that has at most `bytesMax` bytes.
   * Returns 0 if all groups fit.
   */
  firstWithin(bytesMax: number): LogIndex {
    let bytes = 0;
    for (let position = this.#groups.length - 1; position >= 0; position -= 1) {
      bytes += this.#groups[position]!.bytes;
      if (bytes > bytesMax) return (this.#groups[position + 1]?.first ?? Infinity) as LogIndex;
    }
    return 0 as LogIndex;
  }
}
