import * as fc from "fast-check";
import { UNPOOLED_ALLOCATOR, decodeUtf8, utf8 } from "@quorate/base";
import { compactEvents, NO_COMPACTION, type CompactionProgress } from "../history/compaction";
import { previousKeyValues, readEvents } from "../history/event-log";
import { EventRecorder } from "../history/event-recorder";
import { holdsValue, valueRowBytes } from "../rows/event-row";
import { encodeLatestWithReference, readValueReference, valueBytesOfLatest } from "../rows/latest-row";
import { range, rangeSlice } from "../ranges/range";
import type { RangeBudget } from "../ranges/range-budget";
import { SortedRange } from "../ranges/sorted-range";
import { decodeLatestVersion } from "../rows/stored-version";
import { MvccFixture } from "../../testing/mvcc-fixture";
import {
  bytes,
  compareRequest,
  deleteRequest,
  lease,
  putRequest,
  rangeRequest,
  revision,
} from "../../testing/requests";
import { evaluateCompare } from "../transactions/compare";
import type { Event, KeyValue, RangeRequest } from "../model/types";
import { VALUE_LAYOUT } from "../rows/value-layout";
import { layoutOfFormat } from "../../testing/old-layouts";

const { inlineBytesMax } = VALUE_LAYOUT;
const zero = Uint8Array.of(0);

function largeValue(name: string): string {
  return name.padEnd(inlineBytesMax + 1, ".");
}

/** Keys "k000" and so on, each with a large value. */
function withKeys(count: number): MvccFixture {
  const store = new MvccFixture();
  store.layout = layoutOfFormat(3, inlineBytesMax);
  store.write((session) => {
    for (let n = 0; n < count; n += 1) {
      const key = `k${String(n).padStart(3, "0")}`;
      session.put(putRequest(key, largeValue(key)));
    }
  });
  store.lookups = [];
  return store;
}

/** "key=name" for each key-value. */
function shown(kvs: readonly KeyValue[]): string[] {
  return kvs.map(({ key, value }) => `${decodeUtf8(key)}=${decodeUtf8(value).replace(/\.+$/, "")}`);
}

function shownAt(store: MvccFixture, rest: Partial<RangeRequest> = {}): string[] {
  return shown(range(store, rangeRequest(zero, zero, rest), store.revision).kvs);
}

/** How many large values were looked up. */
function valuesRead(store: MvccFixture): number {
  return store.lookups.reduce((sum, [column, keys]) => sum + (column === "event" ? keys : 0), 0);
}

function compact(
  store: MvccFixture,
  from: CompactionProgress,
  at: number,
  budget = 1000,
): CompactionProgress {
  let progress = from;
  do {
    const batch = store.store.batch();
    const before = store.bytes;
    const step = compactEvents(store, batch, progress, revision(at), {
      budget,
      inlineBytesMax: store.layout.updatedInlineBytesMax,
    });
    batch.write({ sync: false });
    expect(step.freedBytes).toBe(before - store.bytes);
    progress = step.progress;
  } while (progress.done < at);
  return progress;
}

describe("a small value of an updated key", () => {
  const { updatedInlineBytesMax } = VALUE_LAYOUT;

  function put(store: MvccFixture, value: string): void {
    store.write((session) => ["a", "b"].forEach((key) => session.put(putRequest(key, value))));
  }

  it.each([
    [updatedInlineBytesMax, ["event", "history", "latest"]],
    [updatedInlineBytesMax + 1, ["event"]],
  ])("of %d bytes is stored in %j", (length, expected) => {
    const store = new MvccFixture();
    store.layout = VALUE_LAYOUT;
    const value = "x".repeat(length);
    for (const each of ["first", value, value]) put(store, each);
    const columns = (["event", "history", "latest"] as const).filter((column) => {
      using rows = store.scan(column, bytes(""), undefined);
      for (let row = rows.next(); row !== undefined; row = rows.next())
        if (decodeUtf8(row.value).includes(value)) return true;
      return false;
    });
    expect(columns).toEqual(expected);
    expect(shownAt(store, { revision: revision(3) })).toEqual([`a=${value}`, `b=${value}`]);
  });

  it("is compacted without a lookup, unless its key was deleted", () => {
    const store = new MvccFixture();
    store.layout = VALUE_LAYOUT;
    for (const letter of "uvwxy") put(store, letter.repeat(256));
    store.lookups = [];
    const progress = compact(store, NO_COMPACTION, store.revision);
    expect(store.lookups).toEqual([]);
    store.write((session) => session.deleteRange(deleteRequest(zero, zero)));
    put(store, "z");
    compact(store, progress, store.revision);
    expect(store.bytes).toBeLessThan(256);
  });
});

describe("a large value", () => {
  it.each([
    [inlineBytesMax - 1, 2],
    [inlineBytesMax, 2],
    [inlineBytesMax + 1, 1],
  ])("of %d bytes is stored %d times", (length, times) => {
    const store = withKeys(0);
    const before = store.bytes;
    store.write((session) => session.put(putRequest("k", "x".repeat(length))));
    expect(Math.floor((store.bytes - before) / length)).toBe(times);
    expect(range(store, rangeRequest("k"), store.revision).kvs[0]!.value).toHaveLength(length);
  });

  it("is neither read nor written by updates and deletes", () => {
    const store = withKeys(100);
    const before = store.bytes;
    store.write(
      (session) => session.put(putRequest("k000", "small")),
      (session) => session.deleteRange(deleteRequest(zero, zero)),
    );
    expect(valuesRead(store)).toBe(0);
    expect(store.bytes - before).toBeLessThan(100 * 100);
  });

  it.each<[string, Partial<RangeRequest>]>([
    ["counts", { countOnly: true }],
    ["ranges of keys", { keysOnly: true }],
    ["counts in the past", { countOnly: true, revision: revision(2) }],
    ["ranges of keys in the past", { keysOnly: true, revision: revision(2) }],
    ["sorted ranges of keys", { keysOnly: true, sortTarget: "mod", sortOrder: "descend" }],
    ["the last keys", { keysOnly: true, sortOrder: "descend", limit: 3 }],
  ])("is not read by %s", (_what, request) => {
    const store = withKeys(20);
    store.write((session) => session.put(putRequest("other")));
    store.lookups = [];
    const { kvs } = range(store, rangeRequest("k", "l", request), store.revision);
    expect(kvs.every(({ value }) => value.length === 0)).toBe(true);
    expect(valuesRead(store)).toBe(0);
  });

  it("is read only by compares of values", () => {
    const store = withKeys(5);
    const holdsAll = (target: Parameters<typeof compareRequest>[1]): boolean =>
      evaluateCompare(store, compareRequest("k", target, "greater", "l"), store.revision);
    expect(holdsAll({ kind: "version", operand: 0 })).toBe(true);
    expect(valuesRead(store)).toBe(0);
    expect(holdsAll({ kind: "value", operand: bytes("a") })).toBe(true);
    expect(valuesRead(store)).toBe(5);
  });

  it.each<[string, Partial<RangeRequest>]>([
    ["a range", {}],
    ["a range in the past", { revision: revision(2) }],
    ["a sorted range", { sortTarget: "value", sortOrder: "descend" }],
  ])("is read together with others by %s", (_what, request) => {
    const store = withKeys(100);
    store.write((session) => session.put(putRequest("other")));
    store.lookups = [];
    expect(range(store, rangeRequest("k", "l", request), store.revision).kvs).toHaveLength(100);
    expect(store.lookups.filter(([column]) => column === "event")).toEqual([["event", 100]]);
  });

  it("is read only as often as the limit needs it", () => {
    const store = withKeys(50);
    const { kvs, count } = range(store, rangeRequest(zero, zero, { limit: 3 }), store.revision);
    expect([kvs.length, count]).toEqual([3, 50]);
    expect(valuesRead(store)).toBe(3);
  });

  it.each([
    ["sorted", { sortTarget: "mod", sortOrder: "descend", limit: 2 }],
    ["filtered", { minCreateRevision: revision(1), maxModRevision: revision(2), limit: 2 }],
  ] as const)("is read only for the keys that a %s range returns", (_kind, options) => {
    const store = withKeys(50);
    const { kvs, count } = range(store, rangeRequest(zero, zero, options), store.revision);
    expect([kvs.length, count, valuesRead(store)]).toEqual([2, 50, 2]);
  });

  it("is read together with others by a delete that returns them", () => {
    const store = withKeys(20);
    store.write((session) => session.deleteRange(deleteRequest(zero, zero, true)));
    expect(store.lookups.filter(([column]) => column === "event")).toEqual([["event", 20]]);
  });

  it("is in one part of a range that is read in parts", () => {
    const store = withKeys(12);
    store.write((session) => session.put(putRequest("k005", "small")));
    const whole = shownAt(store);
    for (let rows = 1; rows <= 13; rows += 1) {
      const parts: string[] = [];
      let [next, count]: [Uint8Array | undefined, number] = [zero, 0];
      while (next !== undefined) {
        const budget: RangeBudget = { rows, bytes: 1 << 20 };
        const slice = rangeSlice(store, rangeRequest(next, zero), store.revision, budget);
        if (slice === undefined || "error" in slice) throw new Error("The range can't be read in parts");
        parts.push(...shown(slice.response.kvs));
        count += slice.response.count;
        ({ next } = slice);
      }
      expect(parts).toEqual(whole);
      expect(count).toBe(12);
    }
  });

  it("is the previous value of an event, with one lookup for many", () => {
    const store = withKeys(10);
    const events = store.write((session) => session.deleteRange(deleteRequest(zero, zero)));
    store.lookups = [];
    const previous = previousKeyValues(store, events, revision(-1));
    expect(previous.map((kv) => decodeUtf8(kv!.value).slice(0, 4))).toEqual(
      events.map(({ kv }) => decodeUtf8(kv.key)),
    );
    expect(store.lookups).toEqual([
      ["history", 10],
      ["event", 10],
    ]);
  });
});

describe("a batch with large values", () => {
  it("shows them to its later commands", () => {
    const store = withKeys(2);
    store.write(
      (session) => session.put(putRequest("k000", largeValue("new"))),
      (session) => {
        const { prevKv } = session.put(putRequest("k000", largeValue("newer"), { prevKv: true }));
        expect(decodeUtf8(prevKv!.value)).toBe(largeValue("new"));
        const sorted = rangeRequest(zero, zero, { sortTarget: "value", sortOrder: "descend" });
        const { kvs } = range(session.view, sorted, session.visibleRevision);
        expect(kvs.map(({ value }) => decodeUtf8(value))).toEqual([largeValue("newer"), largeValue("k001")]);
        const { prevKvs } = session.deleteRange(deleteRequest(zero, zero, true));
        expect(prevKvs.map(({ value }) => decodeUtf8(value))).toEqual([
          largeValue("newer"),
          largeValue("k001"),
        ]);
      },
    );
    expect(shownAt(store, { revision: revision(3) })).toEqual(["k000=new", "k001=k001"]);
  });

  it("keeps a value that a put takes over", () => {
    const store = withKeys(1);
    store.write((session) => session.put(putRequest("k000", "", { ignoreValue: true })));
    expect(shownAt(store)).toEqual(["k000=k000"]);
    compact(store, NO_COMPACTION, 3);
    expect(shownAt(store)).toEqual(["k000=k000"]);
  });

  it("holds no event row for a version that was never visible", () => {
    const store = withKeys(0);
    store.write(
      (session) => {
        session.put(putRequest("gone", largeValue("1")));
        session.deleteRange(deleteRequest("gone"));
        session.put(putRequest("back", largeValue("2")));
        session.deleteRange(deleteRequest("back"));
        session.put(putRequest("back", largeValue("3")));
      },
      (session) => session.put(putRequest("other")),
    );
    compact(store, NO_COMPACTION, 3);
    expect(shownAt(store)).toEqual(["back=3", "other="]);
    // The value of "back", and the last event.
    expect(store.count("event")).toBe(2);
  });
});

describe("compaction", () => {
  it.each([1, 2, 3, 1000])(
    "keeps event rows as long as versions need their values, in steps of %d",
    (budget) => {
      const store = withKeys(3);
      store.write((session) => session.put(putRequest("k000", largeValue("new"))));
      store.write((session) => session.deleteRange(deleteRequest("k001")));
      store.write((session) => session.put(putRequest("last")));
      const before = [3, 4, 5].map((at) => shownAt(store, { revision: revision(at) }));
      let progress = compact(store, NO_COMPACTION, 3, budget);
      expect([3, 4, 5].map((at) => shownAt(store, { revision: revision(at) }))).toEqual(before);
      // The new "k000", "k001" until revision 4, and "k002"; then the events at 4 and 5.
      expect([store.count("event"), store.count("history")]).toEqual([5, 1]);

      progress = compact(store, progress, 5, budget);
      expect(shownAt(store)).toEqual(before[2]);
      expect([store.count("event"), store.count("history")]).toEqual([3, 0]);
      store.write((session) => session.deleteRange(deleteRequest(zero, zero)));
      compact(store, progress, 6, budget);
      expect([store.count("event"), store.count("history")]).toEqual([1, 0]);
    },
  );

  it("leaves no events before the compact revision to readers", () => {
    const store = withKeys(3);
    store.write((session) => session.put(putRequest("a")));
    store.write((session) => session.put(putRequest("b")));
    compact(store, NO_COMPACTION, 4);
    expect(store.count("event")).toBe(4);
    expect([...readEvents(store, revision(4))].map(({ main }) => main)).toEqual([4]);
  });

  it("continues after the rows that stay for their values", () => {
    const store = withKeys(200);
    store.write((session) => session.put(putRequest("a")));
    const progress = compact(store, NO_COMPACTION, 3);
    store.write((session) => session.put(putRequest("a")));
    store.scans = [];
    compact(store, progress, 4);
    expect(store.scans.reduce((sum, { rows }) => sum + rows, 0)).toBeLessThan(10);
  });

  it("makes a sorted range start again, unless that has named the revision", () => {
    const store = withKeys(300);
    const source = { view: store, revisions: () => store };
    const sorting = { sortTarget: "value", sortOrder: "descend" } as const;
    using current = new SortedRange(rangeRequest(zero, zero, sorting), source);
    using past = new SortedRange(rangeRequest(zero, zero, { ...sorting, revision: store.revision }), source);
    const step = (sorted: SortedRange) => sorted.step({ rows: 50, bytes: 1 << 20 });
    expect([step(current), step(past)]).toEqual([undefined, undefined]);
    store.write((session) => session.deleteRange(deleteRequest("k001", zero)));
    compact(store, NO_COMPACTION, 3);
    store.compactRevision = revision(3);
    expect(step(past)).toEqual({ error: { code: "compacted", requested: 2, compacted: 3 } });
    const found = step(current);
    if (found === undefined || "error" in found) throw new Error("There is no answer");
    expect(found.response).toMatchObject({ revision: 3, count: 1 });
    expect(shown(found.response.kvs)).toEqual(shownAt(store));
  });
});

describe("the row of a version with a large value", () => {
  const revisions = fc.nat({ max: Number.MAX_SAFE_INTEGER });

  it("tells the size of its event row", async () => {
    const event = fc.record({
      main: revisions.map((main) => Math.max(main, 1)),
      sub: fc.nat({ max: 300 }),
      keyBytes: fc.integer({ min: 1, max: 200 }),
      valueBytes: fc.nat({ max: 20_000 }),
      version: revisions,
      lease: fc.constantFrom(0n, -1n),
      superseded: revisions,
      created: revisions,
      historyBytes: fc.oneof(fc.constant(0), fc.nat({ max: 2 ** 32 })),
      supersededValue: fc.option(fc.record({ sub: fc.nat(), rowBytes: fc.nat() }), { nil: undefined }),
    });
    await fc.assert(
      fc.property(
        event,
        ({ main, sub, keyBytes, valueBytes, version, superseded, created, historyBytes, ...rest }) => {
          const kv = {
            key: new Uint8Array(keyBytes),
            createRevision: revision(Math.min(created, main)),
            modRevision: revision(main),
            version,
            value: new Uint8Array(valueBytes),
            lease: lease(rest.lease),
          };
          const supersededRevision = revision(superseded < main ? superseded : 0);
          const { supersededValue } = rest;
          const put: Event = { kind: "put", main: revision(main), sub, kv, supersededRevision, historyBytes };
          const recorder = new EventRecorder({ rowBytesMax: 1 });
          recorder.append(put, { holdsValue: true, droppedSub: undefined, supersededValue });
          let isHeld = false;
          const size = recorder.flush({ put: (_column, _key, row) => void (isHeld = holdsValue(row)) });
          expect([isHeld, valueRowBytes(kv, put, supersededValue)]).toEqual([true, size]);
        },
      ),
    );
  });

  it("keeps the other fields, also of the highest version", () => {
    const fields = {
      createRevision: revision(3),
      modRevision: revision(2 ** 40),
      version: Number.MAX_SAFE_INTEGER,
      lease: lease(-1n),
    };
    const reference = { valueBytes: 2 ** 31, rowBytes: 2 ** 31 + 20, sub: 7 };
    const row = encodeLatestWithReference(fields, reference, UNPOOLED_ALLOCATOR);
    expect(decodeLatestVersion(utf8("k"), row)).toMatchObject(fields);
    expect(readValueReference(row)).toEqual(reference);
    expect(valueBytesOfLatest(row)).toBe(2 ** 31);
  });
});
