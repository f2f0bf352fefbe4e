import { decodeUtf8, utf8 } from "@quorate/base";
import { MvccFixture, formatKeyValues, type Write } from "../../testing/mvcc-fixture";
import { deleteRequest, putRequest, rangeRequest } from "../../testing/requests";
import { previousKeyValues } from "../history/event-log";
import type { KeyValue } from "../model/types";
import { range } from "../ranges/range";
import { CachedView } from "./cached-view";
import { KeyValueCache } from "./key-value-cache";

const KIB = 1024;
const END = Uint8Array.of(0);
const keyOf = (number: number): string => `k${String(number).padStart(5, "0")}`;
const valueOf = (number: number, round = 0): string => `${number}.${round}`.padEnd(1500, "v");

/** A store behind a cache. */
class Cached {
  readonly store = new MvccFixture();
  cache!: KeyValueCache;
  view!: CachedView;

  constructor(private readonly bytesMax: number) {
    this.restart();
  }

  restart(): void {
    this.cache = new KeyValueCache(this.bytesMax);
    this.store.view = this.view = new CachedView(this.store, this.cache);
  }

  write(...commands: Write[]): ReturnType<MvccFixture["run"]> {
    this.cache.reclaim();
    const session = this.store.run(commands);
    const batch = this.store.store.batch();
    session.flush(batch);
    this.view.applyChanges(session.changedRows);
    batch.write({ sync: false });
    this.store.revision = session.revision;
    return session;
  }

  fill(from: number, to: number, round = 0): void {
    for (let at = from; at < to; at += 1)
      this.write((session) => session.put(putRequest(keyOf(at), valueOf(at, round))));
  }

  list(from: number, to: number): readonly KeyValue[] {
    this.cache.reclaim();
    return range(this.view, rangeRequest(keyOf(from), keyOf(to)), this.store.revision).kvs;
  }

  /** The scans and lookups that reach the engine. */
  callsOf(work: () => unknown): number {
    this.store.scans = [];
    this.store.lookups = [];
    work();
    return this.store.scans.length + this.store.lookups.length;
  }
}

function expected(from: number, to: number, round = 0): string[] {
  return Array.from({ length: to - from }, (_, at) => `${keyOf(from + at)}=${valueOf(from + at, round)}`);
}

/** As the count of all keys does after a start. */
function withAllKeys(bytesMax: number): Cached {
  const cached = new Cached(bytesMax);
  range(cached.view, rangeRequest(END, END), cached.store.revision);
  return cached;
}

describe("CachedView", () => {
  it("answers the first list, and the lookups of puts, without the engine", () => {
    const cached = withAllKeys(8192 * KIB);
    const calls = cached.callsOf(() => {
      cached.fill(0, 700);
      cached.fill(100, 200, 1);
      cached.write((session) => session.deleteRange(deleteRequest(keyOf(200), keyOf(600))));
      expect(formatKeyValues(cached.list(50, 650))).toEqual([
        ...expected(50, 100),
        ...expected(100, 200, 1),
        ...expected(600, 650),
      ]);
    });
    expect(calls).toBe(0);
  });

  it("reads a range from the engine only once after a start", () => {
    const cached = new Cached(8192 * KIB);
    cached.fill(0, 700);
    cached.restart();
    expect(cached.callsOf(() => cached.list(100, 600))).toBeGreaterThan(0);
    expect(
      cached.callsOf(() => expect(formatKeyValues(cached.list(200, 500))).toEqual(expected(200, 500))),
    ).toBe(0);
    expect(formatKeyValues(cached.list(0, 700))).toEqual(expected(0, 700));
  });

  it("has the values that the last batch has superseded", () => {
    const cached = withAllKeys(8192 * KIB);
    cached.fill(0, 3);
    const { events, supersededRows } = cached.write((session) => session.put(putRequest(keyOf(1), "new")));
    const calls = cached.callsOf(() => {
      const [previous] = previousKeyValues(cached.view, events, cached.store.compactRevision, supersededRows);
      expect(decodeUtf8(previous!.value)).toBe(valueOf(1));
    });
    expect(calls).toBe(0);
  });

  it("takes little memory for a small store, however often that changes", () => {
    const cached = withAllKeys(1024 * 1024 * KIB);
    for (let round = 0; round < 30; round += 1) cached.fill(0, 100, round);
    expect(cached.cache.bytes).toBeLessThan(1100 * KIB);
    expect(
      cached.callsOf(() => expect(formatKeyValues(cached.list(0, 100))).toEqual(expected(0, 100, 29))),
    ).toBe(0);
  });

  it("stays within its memory, and keeps what is read often while long lists pass", () => {
    const cached = withAllKeys(512 * KIB);
    cached.fill(0, 2000);
    for (let round = 0; round < 4; round += 1) cached.list(1000, 1040);
    for (let round = 0; round < 2; round += 1)
      for (let from = 0; from < 2000; from += 50) {
        expect(formatKeyValues(cached.list(from, from + 50))).toEqual(expected(from, from + 50));
        expect(cached.cache.bytes).toBeLessThanOrEqual(512 * KIB);
      }
    expect(cached.callsOf(() => cached.list(1000, 1040))).toBe(0);
  });

  it("gives memory back when its limit falls, the values first", () => {
    const cached = withAllKeys(4096 * KIB);
    cached.fill(0, 1500);
    expect(cached.cache.bytes).toBeGreaterThan(2048 * KIB);
    cached.cache.limit = 1280 * KIB;
    while (cached.cache.reclaim());
    expect(cached.cache.bytes).toBeLessThanOrEqual(1280 * KIB);
    const keys = rangeRequest(END, END, { keysOnly: true });
    expect(
      cached.callsOf(() => expect(range(cached.view, keys, cached.store.revision).count).toBe(1500)),
    ).toBe(0);
    expect(formatKeyValues(cached.list(0, 1500))).toEqual(expected(0, 1500));
  });

  it("stays within its memory while many empty ranges are read", () => {
    const cached = new Cached(64 * KIB);
    for (let at = 0; at < 2000; at += 2) expect(cached.list(at, at + 1)).toEqual([]);
    expect(cached.cache.bytes).toBeLessThanOrEqual(64 * KIB);
    cached.fill(1, 2);
    expect(cached.callsOf(() => cached.view.get("latest", utf8(keyOf(1))))).toBe(0);
  });

  it("returns key-values that outlast their records, unless it lends them", () => {
    const cached = withAllKeys(256 * KIB);
    cached.fill(0, 20);
    const kept = cached.list(0, 20);
    const lent = cached.view.readZeroCopy(() => cached.list(0, 20));
    expect(formatKeyValues(lent)).toEqual(expected(0, 20));
    for (let round = 1; round < 20; round += 1) cached.fill(0, 20, round);
    expect(formatKeyValues(kept)).toEqual(expected(0, 20));
    expect(formatKeyValues(lent)).not.toEqual(expected(0, 20));
  });
});
