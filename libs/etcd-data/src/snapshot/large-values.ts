import { concatBytes, EMPTY_BYTES, equalBytes, invariant } from "@quorate/base";
import type { SortedVersion } from "./version-sorter";

/** The first byte of a large value that was sorted without its version. No stored change begins with it. */
const VALUE_MARK = Uint8Array.of(0);

/** Sorted for a readable version whose value is large, because that value comes later. */
export const VALUE_IS_LARGE = EMPTY_BYTES;

/** Sorted for a large value. Its version may be unreadable. */
export function largeValue(change: Uint8Array): Uint8Array {
  return concatBytes([VALUE_MARK, change]);
}

/** Joins readable versions with their large values. Both have the same revision and key, so they are neighbours when sorted. */
export class LargeValues {
  /** A version that waits for its value, or a value for its version. */
  #waiting: SortedVersion | undefined;

  /** Returns the readable versions among `versions`. The versions must come in order. */
  *join(versions: readonly SortedVersion[]): Generator<SortedVersion, void> {
    for (const version of versions) {
      const isLarge = version.value.length === VALUE_IS_LARGE.length;
      if (!isLarge && version.value[0] !== VALUE_MARK[0]) {
        yield version;
        continue;
      }
      const before = this.#waiting;
      if (before?.main !== version.main || !equalBytes(before.key, version.key)) {
        this.end();
        this.#waiting = version;
        continue;
      }
      this.#waiting = undefined;
      const { value } = isLarge ? before : version;
      yield { ...version, value: value.subarray(VALUE_MARK.length) };
    }
  }

  /** Must be called after the last version. A value without a readable version is ignored. */
  end(): void {
    const { main, value } = this.#waiting ?? { main: 0, value: VALUE_MARK };
    invariant(value.length > 0, "each large value is in the snapshot", { main });
    this.#waiting = undefined;
  }
}
