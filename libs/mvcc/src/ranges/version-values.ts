import { successorOf } from "@quorate/base";
import { withValues } from "../rows/stored-version";
import { UnreadValue } from "../model/unread-value";
import type { KeyValue, StoredVersion } from "../model/types";
import type { Versions } from "./versions";
import type { ReadView } from "../model/view";

/** Large values are read ahead up to these limits. One call for many rows costs less than one for each. */
const READ_AHEAD_VERSIONS = 128;
const READ_AHEAD_BYTES = 256 * 1024;

/** Adds large values to versions, and reads many of them with one lookup. */
export class VersionsWithValues implements Omit<Versions, "countRemaining"> {
  #buffered: readonly KeyValue[] = [];
  /** Index of the next version in `#buffered`. */
  #index = 0;

  constructor(
    private readonly view: ReadView,
    private readonly versions: Versions,
  ) {}

  next(): KeyValue | undefined {
    if (this.#index === this.#buffered.length) {
      const version = this.versions.next();
      if (version === undefined) return undefined;
      this.#buffered = withValues(this.view, this.#readAhead(version));
      this.#index = 0;
    }
    return this.#buffered[this.#index++];
  }

  get nextKey(): Uint8Array {
    return this.#index === this.#buffered.length
      ? this.versions.nextKey
      : successorOf(this.#buffered[this.#index - 1]!.key);
  }

  get isTruncated(): boolean {
    return this.versions.isTruncated === true;
  }

  close(): void {
    this.versions.close();
  }

  /**
   * Collects `first` and the following versions whose large values one lookup will read. A version that has
   * its value already ends the group.
   */
  #readAhead(first: StoredVersion): readonly StoredVersion[] {
    const versions = [first];
    let bytes = 0;
    for (let last = first; ;) {
      if (!(last.value instanceof UnreadValue)) return versions;
      bytes += last.value.length;
      if (versions.length === READ_AHEAD_VERSIONS || bytes >= READ_AHEAD_BYTES) return versions;
      const next = this.versions.next();
      if (next === undefined) return versions;
      versions.push(next);
      last = next;
    }
  }
}
