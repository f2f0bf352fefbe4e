import * as fc from "fast-check";
import { decodeUtf8, utf8 } from "@quorate/base";
import { MvccFixture, type Write } from "../../testing/mvcc-fixture";
import { layoutOfFormat, separateLargeValues } from "../../testing/old-layouts";
import { deleteRequests, putRequests } from "../../testing/request-arbitraries";
import { deleteRequest, putRequest, revision } from "../../testing/requests";
import { rangeContains } from "../model/key-range";
import { NO_LEASE, type Event, type KeyRange } from "../model/types";
import { compactEvents, NO_COMPACTION } from "./compaction";
import { readEvents } from "./event-log";
import { readRangeEvents, type RangeEventsLimits } from "./range-events";
import { RepeatedChangeTracker } from "./repeated-change-tracker";

const INLINE_BYTES_MAX = 1;

class Store extends MvccFixture {
  repeatedChanges = new RepeatedChangeTracker(this.revision);

  apply(...commands: Write[]): void {
    for (const event of this.write(...commands))
      this.repeatedChanges.record(event, event.kind === "put" ? event.kv : undefined);
  }

  compact(at: number): void {
    this.compactRevision = revision(at);
    const batch = this.store.batch();
    const limits = { budget: Infinity, inlineBytesMax: this.layout.updatedInlineBytesMax };
    compactEvents(this, batch, NO_COMPACTION, this.compactRevision, limits);
    batch.write({ sync: false });
  }

  /** @returns The wanted events, and how many others were read. */
  read(ranges: readonly KeyRange[], main: number, sub = 0, limits?: RangeEventsLimits) {
    const from = { main: revision(main), sub };
    const read = [...readRangeEvents(this, from, ranges, () => undefined, limits)];
    const events = read.flatMap(({ event, isInRanges: isWanted }) => (isWanted ? [event] : []));
    return { events, skipped: read.length - events.length };
  }
}

/** The only event of a revision need not tell its sub revision. */
function comparable(events: readonly Event[]): unknown[] {
  return events.map(({ sub, kv, ...event }) => ({
    ...event,
    ...{ ...kv, key: [...kv.key], value: [...kv.value], lease: String(kv.lease) },
    sub: events.filter(({ main }) => main === event.main).length > 1 ? sub : undefined,
  }));
}

const changes = fc.oneof(
  {
    weight: 4,
    arbitrary: putRequests.map(({ key, value }): Write => {
      return (session) => session.put(putRequest(key, value, { lease: NO_LEASE }));
    }),
  },
  {
    weight: 1,
    arbitrary: deleteRequests.map(
      (request): Write =>
        (session) =>
          session.deleteRange(request),
    ),
  },
);
const commands = fc.array(changes, { minLength: 1, maxLength: 3 }).map(
  (all): Write =>
    (session) =>
      all.forEach((change) => change(session)),
);
const BORDERS = ["\0", "a", "a\0", "ab", "b"].map(utf8);
/** Each choice is free of overlaps. */
const rangeLists = fc.oneof(
  deleteRequests.map(({ key, rangeEnd }): KeyRange[] => [{ key, rangeEnd }]),
  fc.subarray(
    BORDERS.map((key, at): KeyRange => ({ key, rangeEnd: BORDERS[at + 1] })),
    { minLength: 1 },
  ),
);

describe("readRangeEvents", () => {
  it("finds the same events as a scan, in every format, after compactions and restarts", async () => {
    let shortened = 0;
    const scenes = fc.record({
      batches: fc.array(fc.array(commands, { minLength: 1, maxLength: 3 }), { maxLength: 10 }),
      format: fc.constantFrom(1, 2, 3, 4, 4),
      rowBytesMax: fc.constantFrom(1, 1 << 20),
      compactAt: fc.option(fc.nat(8)),
      restarts: fc.boolean(),
      reads: fc.array(
        fc.record({
          ranges: rangeLists,
          main: fc.nat(12),
          sub: fc.constantFrom(0, 0, 1, 2),
          skippedEventsMin: fc.nat(2),
          rowsMax: fc.constantFrom(36, 4096, 4096),
        }),
        { minLength: 4 },
      ),
    });
    await fc.assert(
      fc.property(scenes, ({ batches, format, rowBytesMax, compactAt, restarts, reads }) => {
        const store = new Store(rowBytesMax);
        store.layout = layoutOfFormat(format, INLINE_BYTES_MAX);
        if (format === 4) store.layout = { ...store.layout, inlineBytesMax: 1, updatedInlineBytesMax: 0 };
        for (const batch of batches) store.apply(...batch);
        if (format === 2) {
          const batch = store.store.batch();
          separateLargeValues(store, batch, INLINE_BYTES_MAX);
          batch.write({ sync: false });
        } else if (compactAt !== null) store.compact(Math.min(compactAt, store.revision));
        if (restarts) store.repeatedChanges = new RepeatedChangeTracker(store.revision);
        for (const { ranges, main, sub, ...limits } of reads) {
          const from = Math.max(main, store.compactRevision);
          const all = [...readEvents(store, revision(from), sub)];
          const wanted = all.filter(({ kv }) => ranges.some((range) => rangeContains(range, kv.key)));
          const { events, skipped } = store.read(ranges, from, sub, limits);
          expect(comparable(events)).toEqual(comparable(wanted));
          if (skipped < all.length - wanted.length) shortened += 1;
        }
      }),
      { numRuns: 400 },
    );
    expect(shortened).toBeGreaterThan(50);
  });

  /** 1000 large values in transactions of 50. Every hundredth is below `n7/`. */
  function namespaces(): Store {
    const store = new Store();
    const put = (at: number) => putRequest(`n${at % 100}/${at}`, "v".repeat(2000));
    for (let first = 0; first < 1000; first += 50)
      store.apply((session) => Array.from({ length: 50 }, (_, at) => session.put(put(first + at))));
    return store;
  }
  const NAMESPACE = [{ key: utf8("n7/"), rangeEnd: utf8("n70") }];
  const shown = (events: readonly Event[]): string[] =>
    events.map(({ kind, kv }) => `${kind} ${decodeUtf8(kv.key)}`);

  it("reads the values of a namespace, and only a few others", () => {
    const store = namespaces();
    store.lookups = [];
    const { events, skipped } = store.read(NAMESPACE, 2);
    expect(shown(events)).toEqual(Array.from({ length: 10 }, (_, at) => `put n7/${100 * at + 7}`));
    expect(skipped).toBe(68);
    expect(store.lookups).toEqual([["event", 9]]);
  });

  it("finds a key that one revision has created and deleted, which has no version", () => {
    const store = namespaces();
    store.apply((session) => (session.put(putRequest("n7/x")), session.deleteRange(deleteRequest("n7/x"))));
    expect(shown(store.read(NAMESPACE, 2).events).slice(10)).toEqual(["put n7/x", "delete n7/x"]);
  });

  it("finds a delete at the compact revision, whose version is gone", () => {
    const store = namespaces();
    store.apply((session) => session.deleteRange(deleteRequest("n", "n8")));
    store.compact(store.revision);
    expect(store.read(NAMESPACE, store.revision).events).toHaveLength(10);
  });

  /** Each key gets so many versions. Then come 200 events of other keys, and a delete of the namespace. */
  function readAfterVersions(keys: number, versions: number) {
    const store = new Store();
    const puts =
      (prefix: string, length: number): Write =>
      (session) =>
        Array.from({ length }, (_, at) => session.put(putRequest(`${prefix}${at}`)));
    store.apply(...Array.from({ length: versions }, () => puts("n7/", keys)));
    const from = store.revision + 1;
    store.apply(puts("other/", 200), (session) => session.deleteRange(deleteRequest("n7/", "n70")));
    const limits = { skippedEventsMin: 64, rowsMax: 1200 };
    return store.read(NAMESPACE, from, 0, limits);
  }

  it("counts the older versions of many keys, which the engine reads ahead anyway", () => {
    const { events, skipped } = readAfterVersions(40, 40);
    expect([events.length, skipped]).toEqual([40, 200]);
  });

  it("skips most older versions of a key that has very many", () => {
    const { events, skipped } = readAfterVersions(2, 700);
    expect([shown(events), skipped]).toEqual([["delete n7/0", "delete n7/1"], 64]);
  });

  it("scans the revisions from before a restart once", () => {
    const store = namespaces();
    store.repeatedChanges = new RepeatedChangeTracker(store.revision);
    expect([1, 2].map(() => store.read(NAMESPACE, 2).skipped)).toEqual([990, 68]);
  });
});

describe("RepeatedChangeTracker", () => {
  /** Revisions 2 to 9 put two keys each. Revision 5 puts the same key twice. */
  function restarted() {
    const store = new Store();
    for (let main = 2; main <= 9; main += 1)
      store.apply((session) => ["a", main === 5 ? "a" : "b"].map((key) => session.put(putRequest(key))));
    const simple = new RepeatedChangeTracker(store.revision);
    const read = (main: number, sub: number, count: number): number => {
      const events = simple.examine(readEvents(store, revision(main), sub), revision(main), sub);
      events.take(count).toArray();
      return simple.repeatFreeFrom;
    };
    return { store, read };
  }

  it("begins after the last revision that changed a key twice", () => {
    const { store, read } = restarted();
    expect([store.repeatedChanges.repeatFreeFrom, read(2, 0, 100)]).toEqual([6, 6]);
  });

  it("learns from reads that continue each other, and nothing about what they leave out", () => {
    const chunks = restarted();
    expect([chunks.read(6, 0, 3), chunks.read(7, 0, 2), chunks.read(7, 1, 100)]).toEqual([10, 10, 6]);
    const gap = restarted();
    expect([gap.read(2, 0, 7), gap.read(5, 2, 100)]).toEqual([10, 6]);
    const late = restarted();
    expect([late.read(2, 0, 3), late.read(7, 0, 100)]).toEqual([10, 7]);
  });
});
