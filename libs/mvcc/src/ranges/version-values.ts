import { successorOf } from "@quorate/base";
import { withValues } from "../rows/stored-version";
import { UnreadValue } from "../model/unread-value";
import type { KeyValue, StoredVersion } from "../model/types";
import type { Versions } from "./versions";
import type { ReadView } from "../model/view";

/** Large values are read ahead up to these limits. One call for many rows costs less than one for each. */
const READ_AHEAD_VERSIONS = 128;
const READ_AHEAD_BYTES = 256 * 1024;

/** Wraps an iterator over versions, and fills in their large values. It reads many values with one lookup. */
export class VersionsWithValues implements Omit<Versions, "countRemaining"> {
  #bufferedKeyValues: readonly KeyValue[] = [];
  /** Index of the next version in `#bufferedKeyValues`. */
  #bufferIndex = 0;

  constructor(
    private readonly view: ReadView,
    private readonly versions: Versions,
  ) {}

  next(): KeyValue | undefined {
    if (this.#bufferIndex === this.#bufferedKeyValues.length) {
      const version = this.versions.next();
      if (version === undefined) return undefined;
      this.#bufferedKeyValues = withValues(this.view, this.#readAhead(version));
      this.#bufferIndex = 0;
    }
    return this.#bufferedKeyValues[this.#bufferIndex++];
  }

  get nextKey(): Uint8Array {
    return this.#bufferIndex === this.#bufferedKeyValues.length
      ? this.versions.nextKey
      : successorOf(this.#bufferedKeyValues[this.#bufferIndex - 1]!.key);
  }

  get isTruncated(): boolean {
    return this.versions.isTruncated === true;
  }

  close(): void {
    this.versions.close();
  }

  /**
   * Collects `first` and the following versions into a group whose large values will be read with one lookup.
   * The group ends at the first version whose value is already loaded.
   */
  #readAhead(first: StoredVersion): readonly StoredVersion[] {
    const versions = [first];
    let bytes = 0;
    for (let lastVersion = first; ;) {
      if (!(lastVersion.value instanceof UnreadValue)) return versions;
      bytes += lastVersion.value.length;
      if (versions.length === READ_AHEAD_VERSIONS || bytes >= READ_AHEAD_BYTES) return versions;
      const next = this.versions.next();
      if (next === undefined) return versions;
      versions.push(next);
      lastVersion = next;
    }
  }
}
