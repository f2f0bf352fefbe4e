import type { Entry, LogIndex } from "../types";
import { entrySize } from "./entry-size";

/** Entries are counted in groups of about this size. That is exact enough and saves memory. */
const GROUP_BYTES = 64 * 1024;

interface Group {
  readonly first: LogIndex;
  bytes: number;
}

/**
 * The size of the log's newest part in bytes. Entries from before the start that were not loaded don't count.
 */
export class LogSizes {
  #groups: Group[] = [];

  append(entry: Entry): void {
    const last = this.#groups[this.#groups.length - 1];
    if (last === undefined || last.bytes >= GROUP_BYTES) {
      this.#groups.push({ first: entry.index, bytes: entrySize(entry) });
    } else last.bytes += entrySize(entry);
  }

  /**
   * A group that is cut in the middle keeps its full size. The result is too high for a while, so the log is
   * kept a little shorter.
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
   * The first index of the longest run of groups, up to the end of the log, whose size is at most `bytesMax`.
   * 0 if all groups fit.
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
