import { boundaryValues } from "@quorate/testing";
import { RAFT_DEFAULTS } from "../options";
import { createLog, sizedEntries } from "../../testing/log-fixtures";
import type { Entry, LogIndex } from "../types";
import { EntryCache } from "./entry-cache";
import { entrySize } from "./entry-size";

const at = (index: number): LogIndex => index as LogIndex;

/** Three entries with a total size of `bytes`; the second one is small. */
function entriesOf(bytes: number): Entry[] {
  const [first, second, third] = createLog([1, 1, 1]) as [Entry, Entry, Entry];
  const overhead = entrySize(first) - first.data.length;
  const rest = bytes - entrySize(second) - 2 * overhead;
  const half = Math.floor(rest / 2);
  return [{ ...first, data: new Uint8Array(half) }, second, { ...third, data: new Uint8Array(rest - half) }];
}

describe("EntryCache", () => {
  it.each(boundaryValues(RAFT_DEFAULTS.cacheBytesMax))(
    "keeps a total of %i bytes if that is its size limit",
    (bytes) => {
      const entries = entriesOf(bytes);
      const cache = new EntryCache(at(1), 0);
      for (const entry of entries) cache.append(entry);

      cache.evict(at(3), RAFT_DEFAULTS.cacheBytesMax);

      const first = bytes > RAFT_DEFAULTS.cacheBytesMax ? 2 : 1;
      expect([cache.first, cache.last]).toEqual([first, 3]);
      expect(cache.chainAt(at(first - 1))).toBe(first === 1 ? 0 : entries[0]!.chain);
      expect(cache.slice(at(first), at(3), Infinity)).toEqual(entries.slice(first - 1));
      // An entry larger than the cache is evicted once it isn't needed any more, and appending still works.
      cache.evict(at(3), 0);
      expect([cache.first, cache.last]).toEqual([4, 3]);
      cache.append({ ...entries[0]!, index: at(4) });
      expect(cache.at(at(4))?.data.length).toBe(entries[0]!.data.length);
    },
  );

  it("doesn't count what it has truncated, and hides what it has evicted", () => {
    const entries = sizedEntries(30, 100);
    const cache = new EntryCache(at(1), 0);
    for (const entry of entries) cache.append(entry);
    cache.truncateFrom(at(21), 0);
    cache.evict(at(20), 1900);
    expect([cache.first, cache.at(at(1)), cache.at(at(2))]).toEqual([2, undefined, entries[1]]);
  });

  it("moves its start only for a compaction that reaches it", () => {
    const cache = new EntryCache(at(5), undefined);
    cache.compactTo(at(3), 33);
    expect(cache.first).toBe(5);
    cache.compactTo(at(4), 44);
    cache.truncateFrom(at(5), 0);
    expect(cache.chainAt(at(4))).toBe(44);
  });

  it.each(boundaryValues(RAFT_DEFAULTS.appendBytesMax))("cuts a slice at a limit of %i bytes", (bytes) => {
    const entries = entriesOf(bytes);
    const cache = new EntryCache(at(1), 0);
    for (const entry of entries) cache.append(entry);

    const slice = cache.slice(at(1), at(3), RAFT_DEFAULTS.appendBytesMax);

    expect(slice).toEqual(entries.slice(0, bytes > RAFT_DEFAULTS.appendBytesMax ? 2 : 3));
  });
});
