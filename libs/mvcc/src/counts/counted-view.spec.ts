import { successorOf, utf8 } from "@quorate/base";
import * as fc from "fast-check";
import { CountedView, type CountedViewOptions } from "./counted-view";
import { liveKeyValueBytes } from "../rows/latest-row";
import { range, rangeSlice } from "../ranges/range";
import { MvccFixture, type Write } from "../../testing/mvcc-fixture";
import { deleteRequest, putRequest, rangeRequest, revision } from "../../testing/requests";
import type { RangeRequest, Revision } from "../model/types";
import type { ReadView } from "../model/view";

const KEYS = 60;
const END = Uint8Array.of(0);
const keyOf = (number: number): Uint8Array => utf8(`k${String(number).padStart(3, "0")}`);

/** A store, and a view that counts its keys. */
function counted(options?: CountedViewOptions) {
  const store = new MvccFixture();
  const view = new CountedView(store, options);
  store.view = view;
  return {
    store,
    view,
    write(...commands: readonly Write[]): void {
      const session = store.run(commands);
      view.applyChanges(session.changedRows);
      store.commit(session);
    },
    /** The number of keys read to count a range. */
    reads(from: number, to: number, at = 0): { readonly count: number; readonly reads: number } {
      store.scans = [];
      const request = { countOnly: true, revision: revision(at) };
      const { count } = range(view, rangeRequest(keyOf(from), keyOf(to), request), store.revision);
      return { count, reads: store.scans.reduce((sum, { rows }) => sum + rows, 0) };
    },
  };
}

function puts(from: number, to: number): Write[] {
  return Array.from({ length: to - from }, (_, at) => (session) => session.put(putRequest(keyOf(from + at))));
}

describe("CountedView", () => {
  it("reads the keys of a range only for the first count", () => {
    const { write, reads } = counted({ segmentKeys: 10 });
    write(...puts(0, 900));
    expect(reads(100, 800)).toMatchObject({ count: 700 });
    expect(reads(100, 800)).toEqual({ count: 700, reads: 0 });
    write(...puts(900, 950), (session) => session.deleteRange(deleteRequest(keyOf(150), keyOf(160))));
    expect(reads(100, 800)).toEqual({ count: 690, reads: 0 });
  });

  it("reads only keys near the ends if the range lies within a counted one", () => {
    const { write, reads } = counted({ segmentKeys: 10 });
    write(...puts(0, 900));
    reads(0, 900);
    const { count, reads: read } = reads(105, 795);
    expect(count).toBe(690);
    expect(read).toBeLessThan(30);
  });

  it("counts the keys of a past revision once, also after later writes", () => {
    const { store, write, reads } = counted({ segmentKeys: 10 });
    write(...puts(0, 500));
    const at = store.revision;
    write((session) => session.deleteRange(deleteRequest(keyOf(0), keyOf(200))));
    expect(reads(100, 500, at).count).toBe(400);
    write((session) => session.deleteRange(deleteRequest(keyOf(200), keyOf(300))));
    // The range opens its rows before it counts, so one row of each column has been read.
    expect(reads(100, 500, at)).toEqual({ count: 400, reads: 2 });
  });

  it.each([1, 3])(
    "reads each key of 40 lists only a few times, if their pages go to %d members",
    (members) => {
      const { store, write } = counted();
      write(...puts(0, 900));
      const views = Array.from({ length: members }, () => new CountedView(store));
      const lists = Array.from({ length: 40 }, (_, at) => {
        write(...puts(900 + at, 901 + at));
        return { key: keyOf(0), revision: store.revision, left: 901 + at };
      });
      write(...puts(999, 1000));
      store.scans = [];
      for (let page = 0; page < 30; page += 1)
        for (const list of lists) {
          const request = rangeRequest(list.key, END, { limit: 30, revision: list.revision });
          const { kvs, count } = range(views[page % members]!, request, store.revision);
          expect(count).toBe(list.left);
          list.left -= kvs.length;
          list.key = successorOf(kvs.at(-1)!.key);
        }
      const reads = store.scans.reduce((sum, { rows }) => sum + rows, 0);
      expect(reads / (40 * 900)).toBeLessThan(2.5 * members);
    },
  );

  it("takes the count of later pages from the first one, which was at the current revision", () => {
    const { store, view, write } = counted();
    write(...puts(0, 900));
    const at = store.revision;
    range(view, rangeRequest(keyOf(0), END, { limit: 100 }), at);
    write((session) => session.deleteRange(deleteRequest(keyOf(500), keyOf(600))));
    store.scans = [];
    const second = rangeRequest(successorOf(keyOf(99)), END, { limit: 100, revision: at });
    expect(range(view, second, store.revision).count).toBe(800);
    expect(store.scans.reduce((sum, { rows }) => sum + rows, 0)).toBeLessThan(110);
  });

  it("counts the last keys of a past range at once, while a list of it is at its start", () => {
    const { store, view, write } = counted();
    write(...puts(0, 900));
    const at = store.revision;
    write(...puts(900, 901));
    range(view, rangeRequest(keyOf(0), END, { limit: 10, revision: at }), store.revision);
    const last = rangeRequest(keyOf(890), END, { countOnly: true, revision: at });
    const slice = rangeSlice(view, last, store.revision, { bytes: Infinity, rows: 50 });
    expect(slice).toMatchObject({ response: { count: 10 }, next: undefined });
  });

  it("counts ahead, so that the first count of a range reads little", () => {
    const { view, write, reads } = counted({ segmentKeys: 10 });
    write(...puts(0, 900));
    while (!view.isCounted) view.countAhead(20);
    expect(reads(0, 900).reads).toBeLessThan(30);
    write(...puts(900, 1000));
    expect(view.isCounted).toBe(false);
    while (!view.isCounted) view.countAhead(20);
    expect(reads(905, 995).reads).toBeLessThan(30);
  });

  it("keeps only as many borders as fit into its memory", () => {
    const { write, reads } = counted({ segmentKeys: 2, bytesMax: 10_000 });
    write(...puts(0, 900));
    reads(0, 900);
    // 900 keys are in about 30 segments, so a border within a segment needs about 30 reads.
    expect(reads(451, 900).reads).toBeGreaterThan(10);
    expect(reads(451, 900).reads).toBe(0);
  });

  it("counts the same keys as a scan after any writes and counts, also within a batch", async () => {
    const key = fc.integer({ min: 0, max: KEYS });
    const put = fc.record({ kind: fc.constant("put" as const), key });
    const remove = fc.record({ kind: fc.constant("delete" as const), key, to: key });
    const count = fc.record({
      kind: fc.constant("count" as const),
      key,
      to: fc.option(key, { nil: undefined, freq: 5 }),
      /** How many revisions back. */
      ago: fc.constantFrom(0, 0, 1, 7),
      rowsMax: fc.constantFrom(1, 5, Infinity),
    });
    const batch = fc.record({
      kind: fc.constant("batch" as const),
      commands: fc.array(fc.oneof(put, remove, count), { maxLength: 12 }),
    });
    const ahead = fc.record({ kind: fc.constant("ahead" as const), readMax: fc.constantFrom(1, 8) });
    const options = fc.record({
      segmentKeys: fc.constantFrom(1, 3, 9),
      bytesMax: fc.constantFrom(0, 2500, 1 << 20),
    });
    const check = (view: ReadView, current: number, { key: from, to, ago, rowsMax }: Count): void => {
      const at = revision(Math.max(1, current - ago));
      const request = rangeRequest(keyOf(from), to === undefined ? END : keyOf(to), { revision: at });
      const { kvs } = range(view, request, revision(current));
      expect(countInParts(view, request, revision(current), rowsMax)).toBe(kvs.length);
    };
    await fc.assert(
      fc.property(
        options,
        fc.array(fc.oneof(batch, count, ahead), { maxLength: 40, size: "max" }),
        (chosen, steps) => {
          const { store, view, write } = counted(chosen);
          write(...puts(0, KEYS / 2));
          for (const step of steps) {
            if (step.kind === "count") {
              // The view skips empty segments, and the store doesn't.
              const request = rangeRequest(keyOf(step.key), step.to === undefined ? END : keyOf(step.to));
              expect(range(view, request, store.revision).count).toBe(
                range(store, request, store.revision).count,
              );
            }
            if (step.kind === "ahead") view.countAhead(step.readMax);
            else if (step.kind === "count") check(view, store.revision, step);
            else {
              const commands = step.commands.map((command): Write => (session) => {
                if (command.kind === "put") session.put(putRequest(keyOf(command.key)));
                else if (command.kind === "count") check(session.view, session.visibleRevision, command);
                else session.deleteRange(deleteRequest(keyOf(command.key), keyOf(command.to)));
              });
              write(...commands);
            }
            if (view.keyCount !== undefined) expect(view.keyCount).toBe(keysIn(view));
            else expect(view.isCounted).toBe(false);
            if (view.keyCount !== undefined) expect(view.liveBytes).toBe(bytesIn(view));
          }
        },
      ),
      { numRuns: 500 },
    );
  });
});

interface Count {
  readonly key: number;
  readonly to: number | undefined;
  readonly ago: number;
  readonly rowsMax: number;
}

function countInParts(view: ReadView, request: RangeRequest, current: Revision, rowsMax: number): number {
  let count = 0;
  for (let key: Uint8Array | undefined = request.key; key !== undefined;) {
    const budget = { bytes: Infinity, rows: rowsMax };
    const slice = rangeSlice(view, { ...request, key, countOnly: true }, current, budget);
    if (slice === undefined || "error" in slice) throw new Error("a count has no order");
    count += slice.response.count;
    key = slice.next;
  }
  return count;
}

function bytesIn(view: CountedView): number {
  using rows = view.scan("latest", new Uint8Array(0), undefined);
  let bytes = 0;
  for (let row = rows.next(); row !== undefined; row = rows.next())
    bytes += liveKeyValueBytes(row.key, row.value);
  return bytes;
}

function keysIn(view: CountedView): number {
  using keys = view.scan("latest", new Uint8Array(0), undefined, { keysOnly: true });
  let count = 0;
  while (keys.next() !== undefined) count += 1;
  return count;
}
