import { utf8 } from "@quorate/base";
import * as fc from "fast-check";
import { range } from "../ranges/range";
import { ScannedRows } from "./scanned-rows";
import { MvccFixture, shown, type Write } from "../../testing/mvcc-fixture";
import { deleteRequest, putRequest, rangeRequest } from "../../testing/requests";
import type { ReadView, Row, ScanOptions } from "../model/view";

const KEYS = 40;
const keyOf = (number: number): Uint8Array => utf8(`k${String(number).padStart(2, "0")}`);

function puts(keys: readonly string[], value = "1"): Write[] {
  return keys.map((key) => (session) => session.put(putRequest(key, value)));
}

/** A store, and a view that keeps scanned rows. */
function kept(bytesMax = 1 << 20) {
  const store = new MvccFixture();
  const view = new ScannedRows(store, bytesMax);
  return {
    store,
    view,
    write(...commands: readonly Write[]): void {
      const session = store.run(commands);
      view.changed(session.changedRows);
      store.commit(session);
    },
    /** Keys and values from `from` (included) to `to` (excluded), and the number of scans of the store. */
    read(from: string, to: string): { readonly rows: string[]; readonly scans: number } {
      store.scans = [];
      const { kvs } = range(view, rangeRequest(utf8(from), utf8(to)), store.revision);
      return { rows: shown(kvs), scans: store.scans.length };
    },
  };
}

describe("ScannedRows", () => {
  it("scans a range once, and parts of it not again", () => {
    const { write, read } = kept();
    write(...puts(["a", "b", "c", "d"]));
    expect(read("b", "d")).toEqual({ rows: ["b=1", "c=1"], scans: 1 });
    expect(read("b", "d")).toEqual({ rows: ["b=1", "c=1"], scans: 0 });
    expect(read("c", "cc")).toEqual({ rows: ["c=1"], scans: 0 });
    expect(read("a", "e")).toEqual({ rows: ["a=1", "b=1", "c=1", "d=1"], scans: 2 }); // one scan before the known range, one after it
    expect(read("a", "e")).toEqual({ rows: ["a=1", "b=1", "c=1", "d=1"], scans: 0 });
  });

  it("shows keys that were put, overwritten and deleted later", () => {
    const { write, read } = kept();
    write((session) => session.put(putRequest("a", "1")));
    read("a", "z");
    write(
      (session) => session.put(putRequest("b", "1")),
      (session) => session.put(putRequest("a", "2")),
      (session) => session.put(putRequest("c", "1")),
      (session) => session.deleteRange(deleteRequest("c")),
    );
    expect(read("a", "z")).toEqual({ rows: ["a=2", "b=1"], scans: 0 });
  });

  it("does not change rows that it has returned", () => {
    const { store, view, write } = kept();
    write((session) => session.put(putRequest("a", "1")));
    const before = range(view, rangeRequest(utf8("a"), utf8("z")), store.revision);
    write((session) => session.put(putRequest("a", "2")));
    expect(shown(before.kvs)).toEqual(["a=1"]);
  });

  it("counts known keys without a scan", () => {
    const { store, view, write, read } = kept();
    write(...puts(["a", "b", "c"]));
    read("a", "c");
    store.scans = [];
    const count = (to: string): number =>
      range(view, rangeRequest(utf8("a"), utf8(to), { countOnly: true }), store.revision).count;
    expect([count("c"), store.scans.length]).toEqual([2, 0]);
    expect([count("z"), store.scans.length]).toEqual([3, 1]);
  });

  it("drops the oldest range if there is no more room", () => {
    const { write, read } = kept(2000);
    write(...puts(["a", "b", "c"], "1".repeat(300)));
    read("a", "b");
    read("b", "c");
    read("c", "d");
    expect(read("c", "d").scans).toBe(0);
    expect(read("a", "b").scans).toBe(1);
  });

  // Without room for the runs, the oldest would be dropped, and the scan would begin among the deleted keys again.
  it.each([1, 300])("never scans the start of a queue again that gets %i keys at a time", (burst) => {
    const { store, view, write } = kept(burst * 1000 + 10_000);
    const nameOf = (number: number): string => `q${String(number).padStart(4, "0")}`;
    const first = rangeRequest(utf8("q"), utf8("r"), { limit: 1 });
    let added = 0;
    const add = (count: number): void => write(...puts(Array.from({ length: count }, () => nameOf(added++))));
    add(burst === 1 ? 3 : 1); // the first run ends within the range, or with it
    range(view, first, store.revision, false);
    const scan = jest.spyOn(store, "scan");
    for (let head = 0; head < 100 + burst; head += 1) {
      if (head % burst === 0) add(burst);
      expect(shown(range(view, first, store.revision, false).kvs)).toEqual([`${nameOf(head)}=1`]);
      write((session) => session.deleteRange(deleteRequest(nameOf(head))));
    }
    expect(scan.mock.calls.filter(([, from]) => from.length === 1)).toEqual([]);
  });

  it("shows the same rows as the store after any writes and reads", async () => {
    const number = fc.integer({ min: 0, max: KEYS });
    const end = fc.option(number, { nil: undefined, freq: 8 });
    const step = fc.oneof(
      fc.record({
        kind: fc.constant("put" as const),
        key: number,
        bytes: fc.constantFrom(1, 60, 9000, 70_000),
      }),
      fc.record({ kind: fc.constant("delete" as const), key: number, to: number }),
      fc.record({
        kind: fc.constant("scan" as const),
        from: number,
        to: end,
        options: fc.record(
          { reverse: fc.constant(false), keysOnly: fc.boolean(), expect: fc.integer({ min: 1, max: 9 }) },
          { requiredKeys: [] },
        ),
        /** The key to seek, and after how many rows. */
        seeks: fc
          .array(fc.tuple(fc.integer({ min: 0, max: 6 }), number), { maxLength: 3 })
          .map((seeks) => seeks.sort(([, a], [, b]) => a - b)),
        rowsMax: fc.constantFrom(3, 1000),
      }),
    );
    await fc.assert(
      fc.property(
        fc.array(step, { maxLength: 60, size: "max" }),
        fc.constantFrom(0, 3000, 40_000, 1 << 20),
        (steps, bytesMax) => {
          const { store, view, write } = kept(bytesMax);
          for (const one of steps) {
            if (one.kind === "put") {
              write((session) =>
                session.put({ ...putRequest("", "x".repeat(one.bytes)), key: keyOf(one.key) }),
              );
            } else if (one.kind === "delete") {
              const keys = { key: keyOf(one.key), rangeEnd: keyOf(one.to) };
              write((session) => session.deleteRange({ ...keys, prevKv: false }));
            } else expect(scanned(view, one)).toEqual(scanned(store, one));
          }
        },
      ),
      { numRuns: 500 },
    );
  });
});

interface Scan {
  readonly from: number;
  readonly to: number | undefined;
  readonly options: ScanOptions;
  readonly seeks: readonly (readonly [after: number, key: number])[];
  readonly rowsMax: number;
}

function scanned(view: ReadView, { from, to, options, seeks, rowsMax }: Scan): unknown[] {
  using rows = view.scan("latest", keyOf(from), to === undefined ? undefined : keyOf(to), options);
  const found: unknown[] = [];
  const take = (max: number): void => {
    let row: Row | undefined;
    while (max-- > 0 && (row = rows.next()) !== undefined)
      found.push([Buffer.from(row.key).toString(), row.value.length, row.value[15]]); // its mod revision
  };
  for (const [after, key] of seeks) {
    take(after);
    rows.seek(keyOf(key));
  }
  take(rowsMax);
  return found;
}
