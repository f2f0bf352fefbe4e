import { decodeUtf8, utf8 } from "@quorate/base";
import * as fc from "fast-check";
import { CountedView } from "../counts/counted-view";
import { rangeSlice } from "./range";
import { SortedRange } from "./sorted-range";
import { MvccFixture, formatKeyValues } from "../../testing/mvcc-fixture";
import { NaiveStore } from "../../testing/naive-store";
import { deleteRequest, putRequest, rangeRequest, revision } from "../../testing/requests";
import type { RangeRequest } from "../model/types";

const END = Uint8Array.of(0);
const ALL = { key: END, rangeEnd: END };
const newest: Partial<RangeRequest> = { sortOrder: "descend", sortTarget: "mod" };

function filled(values: readonly string[]): MvccFixture {
  const store = new MvccFixture();
  values.forEach((value, at) => store.write((session) => session.put(putRequest(`k${at}`, value))));
  return store;
}

describe("SortedRange", () => {
  it("shows the state at its beginning, also after many steps", () => {
    const store = filled(["a", "b", "c"]);
    const request = rangeRequest(END, END, { ...newest, limit: 2 });
    using sorted = new SortedRange(request, { view: store, revisions: () => store });
    expect(sorted.step({ bytes: Infinity, rows: 1 })).toBeUndefined();
    store.write((session) => session.put(putRequest("k1", "later")));
    store.write((session) => session.deleteRange(deleteRequest("k2")));
    const result = sorted.step({ bytes: Infinity, rows: Infinity });
    if (result === undefined || "error" in result) throw new Error("there is no answer");
    expect(formatKeyValues(result.response.kvs)).toEqual(["k2=c", "k1=b"]);
    expect(result.response).toMatchObject({ revision: 4, more: true, count: 3 });
  });

  it.each(["mod", "value"] as const)(
    "passes deleted keys within its budget too, if it sorts by %s",
    (sortTarget) => {
      const store = filled(Array.from({ length: 300 }, () => "v"));
      store.write((session) => session.deleteRange(deleteRequest("k1", "k9")));
      const request = rangeRequest(END, END, { sortOrder: "descend", sortTarget, limit: 1 });
      using sorted = new SortedRange(request, { view: store, revisions: () => store });
      let result;
      while (result === undefined) {
        store.scans = [];
        result = sorted.step({ bytes: Infinity, rows: 1 });
        expect(
          store.scans.filter(({ column }) => column === "history").reduce((sum, { rows }) => sum + rows, 0),
        ).toBeLessThan(15);
        store.write((session) => session.put(putRequest("other")));
      }
      expect(result).toMatchObject({ response: { count: 12, more: true } });
    },
  );

  it("limits the memory for the response, not the number of rows read", () => {
    const store = filled(["x".repeat(500), "x".repeat(500), "x".repeat(500)]);
    const respond = (limit: number): unknown => {
      const request = rangeRequest(END, END, { ...newest, limit });
      using sorted = new SortedRange(request, { view: store, revisions: () => store, bytesMax: 800 });
      const result = sorted.step({ bytes: Infinity, rows: Infinity });
      if (result === undefined) throw new Error("there is no answer");
      return "error" in result ? result.error.code : result.response.kvs.map(({ key }) => decodeUtf8(key));
    };
    expect(respond(1)).toEqual(["k2"]);
    expect(respond(2)).toBe("range-too-large");
    expect(respond(0)).toBe("range-too-large");
  });

  it("reads one row for the last key of a counted range", () => {
    const store = filled(Array.from({ length: 500 }, () => "v"));
    const view = new CountedView(store);
    while (!view.isCounted) view.countAhead(1000);
    const request = rangeRequest(END, END, { sortOrder: "descend", limit: 1 });
    rangeSlice(view, request, store.revision, { bytes: Infinity, rows: 1000 });
    store.scans = [];
    const slice = rangeSlice(view, request, store.revision, { bytes: Infinity, rows: 10 });
    expect(slice).toMatchObject({ response: { kvs: [{ key: utf8("k99") }], more: true, count: 500 } });
    expect(store.scans.map(({ rows }) => rows)).toEqual([1]);
  });

  it("answers like the naive store, with writes between its steps", async () => {
    const key = fc.integer({ min: 0, max: 15 }).map((number) => utf8(`k${number}`));
    const bound = fc.constantFrom(0, 0, 0, 4, 9).map(revision);
    const sorted = fc.record({
      limit: fc.constantFrom(0, 1, 2, 5, 40),
      revision: fc.constantFrom(0, 0, 3, 8).map(revision),
      sortOrder: fc.constantFrom("none" as const, "ascend" as const, "descend" as const),
      sortTarget: fc.constantFrom("key", "version", "create", "mod", "value") as fc.Arbitrary<
        RangeRequest["sortTarget"]
      >,
      keysOnly: fc.boolean(),
      minModRevision: bound,
      maxCreateRevision: bound,
    });
    const put = fc.record({ key, value: fc.constantFrom("", "a", "b") });
    const puts = fc.array(put, { minLength: 8, maxLength: 25 });
    await fc.assert(
      fc.property(
        puts,
        puts,
        fc.array(sorted, { maxLength: 8 }),
        fc.integer({ min: 1, max: 20 }),
        (before, after, requests, rows) => {
          const store = new MvccFixture();
          const view = new CountedView(store, { segmentKeys: 2 });
          store.view = view;
          const naive = new NaiveStore();
          const write = ({ key: name, value }: (typeof before)[number]): void => {
            const session = store.run([(target) => target.put({ ...putRequest("", value), key: name })]);
            view.applyChanges(session.changedRows);
            store.commit(session);
            naive.execute({ kind: "put", request: { ...putRequest("", value), key: name } });
          };
          before.forEach(write);
          const current = store.revision;
          const open = requests.map((rest) => {
            const request = { ...rangeRequest(END, END, rest), ...ALL };
            const outcome = naive.execute({ kind: "range", request });
            if (!outcome.ok) throw new Error(outcome.error.code);
            const expected = outcome.response.response;
            const slice = rangeSlice(view, request, current, { bytes: Infinity, rows });
            if (slice !== undefined) {
              // A range in key order is answered in parts.
              if (!("error" in slice) && slice.next === undefined) expect(slice.response).toEqual(expected);
              return undefined;
            }
            const run = new SortedRange(request, { view, revisions: () => store });
            expect(run.step({ bytes: Infinity, rows: 0 })).toBeUndefined();
            return { expected, run };
          });
          after.forEach(write);
          for (const { expected, run } of open.filter((one) => one !== undefined)) {
            let result = run.step({ bytes: Infinity, rows });
            while (result === undefined) result = run.step({ bytes: Infinity, rows });
            expect(result).toEqual({ response: expected });
            run[Symbol.dispose]();
          }
        },
      ),
      { numRuns: 300 },
    );
  });
});
