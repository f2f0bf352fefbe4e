import { successorOf } from "@quorate/base";
import { withoutLargeValue, withValues } from "../rows/stored-version";
import { UnreadValue } from "../model/unread-value";
import type { KeyValue, StoredVersion } from "../model/types";
import type { Versions } from "./versions";
import type { ReadView, KeyCount } from "../model/view";

/** Large values are read ahead up to these limits. One call for many rows costs less than one for each. */
const READ_AHEAD_VERSIONS = 128;
const READ_AHEAD_BYTES = 256 * 1024;

/** Adds large values to versions, and reads many of them with one lookup. */
export class VersionsWithValues implements Versions<KeyValue> {
  #ahead: readonly KeyValue[] = [];
  /** Index of the next version in `#ahead`. */
  #at = 0;
  #returned = 0;

  /** @param wanted The number of versions that the caller expects to read. */
  constructor(
    private readonly view: ReadView,
    private readonly versions: Versions,
    private readonly wanted: number,
  ) {}

  next(): KeyValue | undefined {
    if (this.#at === this.#ahead.length) {
      const version = this.versions.next();
      if (version === undefined) return undefined;
      this.#ahead = withValues(this.view, this.#readAhead(version));
      this.#at = 0;
    }
    this.#returned += 1;
    return this.#ahead[this.#at++];
  }

  countRest(readMax = Number.POSITIVE_INFINITY): KeyCount {
    const ahead = this.#ahead.length - this.#at;
    if (ahead >= readMax) {
      const next = successorOf(this.#ahead[this.#at + readMax - 1]!.key);
      return { count: readMax, read: readMax, next };
    }
    const rest = this.versions.countRest(readMax - ahead);
    return { ...rest, count: ahead + rest.count, read: ahead + rest.read };
  }

  get nextKey(): Uint8Array {
    return this.#at === this.#ahead.length
      ? this.versions.nextKey
      : successorOf(this.#ahead[this.#at - 1]!.key);
  }

  close(): void {
    this.versions.close();
  }

  /** Returns the version alone if its value is there already. */
  #readAhead(first: StoredVersion): readonly StoredVersion[] {
    const versions = [first];
    const left = this.wanted - this.#returned;
    const versionsMax = left > 0 ? Math.min(left, READ_AHEAD_VERSIONS) : READ_AHEAD_VERSIONS;
    let bytes = 0;
    for (let last = first; ;) {
      if (!(last.value instanceof UnreadValue)) return versions;
      bytes += last.value.length;
      if (versions.length === versionsMax || bytes >= READ_AHEAD_BYTES) return versions;
      const next = this.versions.next();
      if (next === undefined) return versions;
      versions.push(next);
      last = next;
    }
  }
}

/** Versions for callers that need no values. Large ones are empty. */
export class VersionsWithoutValues implements Versions<KeyValue> {
  constructor(private readonly versions: Versions) {}

  next(): KeyValue | undefined {
    const version = this.versions.next();
    return version && withoutLargeValue(version);
  }

  countRest(readMax?: number): KeyCount {
    return this.versions.countRest(readMax);
  }

  get nextKey(): Uint8Array {
    return this.versions.nextKey;
  }

  close(): void {
    this.versions.close();
  }
}
