import { utf8 } from "@quorate/base";
import { NO_LEASE, type RequestOp, type Revision } from "@quorate/mvcc";
import { mvccpb } from "@quorate/protocol";
import type { EventPosition } from "@quorate/watch";
import { decodeHistoryResponse, type HistoryRequest, type HistoryResponse } from "@quorate/wire";
import { StateFixture } from "../../../../libs/state-machine/testing/state-fixture";
import { encodeHistory } from "./history";

function put(key: string, value: string) {
  const options = { lease: NO_LEASE, prevKv: false, ignoreValue: false, ignoreLease: false };
  return { kind: "put" as const, request: { key: utf8(key), value: utf8(value), ...options } };
}

/** Revisions 2 to 7: five puts, two of them in one transaction, and a delete. */
function written(): StateFixture {
  const state = new StateFixture();
  state.apply([state.entry(put("a", "1"), put("b", "2"))]);
  const success = [put("a", "3"), put("c", "4")];
  state.apply([state.entry({ kind: "txn", request: { compare: [], success, failure: [] } }, put("a", "5"))]);
  const range = { key: utf8("a"), rangeEnd: undefined, prevKv: false };
  state.apply([state.entry({ kind: "delete-range", request: range }, put("a", "6"))]);
  return state;
}

/** Revision 2 puts `count` keys, and revision 3 deletes them all. */
function large(count: number, key: string, valueBytes: number): StateFixture {
  const state = new StateFixture();
  const success = Array.from({ length: count }, (_, at) =>
    put(`${key}${String.fromCodePoint(0x30 + at)}`, "v".repeat(valueBytes)),
  );
  state.apply([state.entry({ kind: "txn", request: { compare: [], success, failure: [] } })]);
  const range = { key: utf8("k"), rangeEnd: utf8("l"), prevKv: false };
  state.apply([state.entry({ kind: "delete-range", request: range })]);
  return state;
}

/** Returns all responses from revision 2 on. */
function parts(
  state: StateFixture,
  bytesMax: number,
  more: Partial<HistoryRequest> = {},
): Extract<HistoryResponse, { kind: "events" }>[] {
  const responses: Extract<HistoryResponse, { kind: "events" }>[] = [];
  for (let from = place(2); from.main <= state.machine.position.revision;) {
    const response = read(state, 0, bytesMax, { ...more, from });
    if (response.kind === "compacted") throw new Error("nothing is compacted");
    responses.push(response);
    from = response.next;
  }
  return responses;
}

function read(
  state: StateFixture,
  from: number,
  bytesMax = 1_000_000,
  more: Partial<HistoryRequest> = {},
): HistoryResponse {
  const request = { from: place(from), bytesMax, withPrevious: true, ...more };
  const { position, current, repeatedChanges: simpleRevisions } = state.machine;
  const store = { ...position, ...current, repeatedChanges: simpleRevisions };
  return decodeHistoryResponse(encodeHistory(store, request, { authVersion: 2 }));
}

function place(main: number, sub = 0): EventPosition {
  return { main: main as Revision, sub };
}

function describeEvents(response: HistoryResponse): string[] {
  if (response.kind === "compacted") return [`compacted ${response.compactRevision}`];
  return response.events.map(({ kind, key, main, bytes }) => {
    const { prevKv } = mvccpb.Event.decode(bytes);
    return `${main} ${kind} ${key} was ${prevKv == null ? "-" : Buffer.from(prevKv.value!).toString()}`;
  });
}

describe("encodeHistory", () => {
  it("returns all events from a revision on, with previous values", () => {
    const response = read(written(), 4);
    expect(response).toMatchObject({ kind: "events", next: place(8), revision: 7, compactRevision: -1 });
    expect(describeEvents(response)).toEqual([
      "4 put a was 1",
      "4 put c was -",
      "5 put a was 3",
      "6 delete a was 5",
      "7 put a was -",
    ]);
  });

  it("ends after the last revision that fits, or within a revision that is too large", () => {
    const state = written();
    expect(read(state, 2, 1)).toMatchObject({ next: place(3), events: [{ main: 2 }] });
    expect(read(state, 4, 1)).toMatchObject({ next: place(4, 1), events: [{ main: 4 }] });
    expect(read(state, 4, 1, { from: place(4, 1) })).toMatchObject({
      fromSub: 1,
      next: place(5),
      events: [{ main: 4, key: "c" }],
    });
    expect(read(state, 7, 1)).toMatchObject({ next: place(8), events: [{ main: 7 }] });
  });

  it("leaves out previous versions, and does not count them, if they are not requested", () => {
    const state = large(10, "k", 1000);
    const withPrevious = [true, false].map((wanted) => read(state, 3, 2200, { withPrevious: wanted }));
    expect(withPrevious).toMatchObject([{ next: place(3, 1) }, { next: place(4) }]);
    expect(describeEvents(withPrevious[1]!)[0]).toBe("3 delete k0 was -");
  });

  // An event counts as 100 bytes, plus its key and its value.
  it.each([
    ["few large values", 8, "k", 20_000],
    ["many small keys", 300, "k", 1],
    ["long keys", 20, "k".repeat(2000), 1],
    ["long keys and large values", 10, "k".repeat(5000), 5000],
  ])("returns a large revision in parts, each event once and in order: %s", (_what, count, key, bytes) => {
    const state = large(count, key, bytes);
    const weight = 100 + key.length + 1 + bytes;
    for (const [bytesMax, events] of [
      [1, 1],
      [3 * weight - 1, 2],
      [3 * weight, 3],
      [3 * weight + 1, 3],
    ] as const)
      expect(read(state, 2, bytesMax)).toMatchObject({ next: place(2, events), events: { length: events } });
    const describeAll = (bytesMax: number): string[] => parts(state, bytesMax).flatMap(describeEvents);
    const whole = describeAll(Infinity);
    expect(whole).toHaveLength(2 * count);
    for (const bytesMax of [1, 7 * weight, count * weight]) expect(describeAll(bytesMax)).toEqual(whole);
  });

  it("reports a compaction that passes a revision while it is read", () => {
    const state = large(10, "k", 100);
    expect(read(state, 3, 500)).toMatchObject({ next: place(3, 2) });
    const compact = (revision: number): void =>
      void state.apply([
        state.entry({ kind: "compact", request: { revision: revision as Revision, physical: false } }),
      ]);
    compact(3);
    expect(read(state, 3, 500, { from: place(3, 2) })).toMatchObject({ kind: "events" });
    state.apply([state.entry(put("k", "1"))]);
    compact(4);
    expect(describeEvents(read(state, 3, 500, { from: place(3, 2) }))).toEqual(["compacted 4"]);
  });

  it("returns only the events of the requested ranges, and tells how many others it has read", () => {
    const ranges = [{ key: utf8("b"), rangeEnd: utf8("d") }];
    const response = read(written(), 2, undefined, { ranges });
    expect(describeEvents(response)).toEqual(["3 put b was -", "4 put c was -"]);
    expect(response).toMatchObject({ next: place(8), skipped: 5 });
  });

  it("limits the time for the events of other keys, and goes on within their revision", () => {
    const state = large(10, "k", 1_000_000);
    const ranges = [{ key: utf8("k8"), rangeEnd: undefined }];
    expect(read(state, 2, undefined, { ranges })).toMatchObject({ next: place(2, 6), events: [] });
    const rest = read(state, 2, Infinity, { ranges, from: place(2, 6) });
    expect(rest).toMatchObject({ next: place(3), events: [{ key: "k8" }] });
  });

  it("finds the events of a few keys by their versions, with previous values, in chunks of any size", () => {
    const state = new StateFixture();
    for (let at = 0; at < 1000; at += 1) state.apply([state.entry(put(`k${at % 200}`, `${at}`))]);
    const ranges = [{ key: utf8("k7"), rangeEnd: undefined }];
    const all = [7, 207, 407, 607, 807].map((at) => `${at + 2} put k7 was ${at < 200 ? "-" : at - 200}`);
    const response = read(state, 2, undefined, { ranges });
    expect(describeEvents(response)).toEqual(all);
    expect(response).toMatchObject({ next: place(1002), skipped: 105 });
    expect(parts(state, 1, { ranges }).flatMap(describeEvents)).toEqual(all);
  });

  it("finds a key that one transaction has created and deleted", () => {
    const state = new StateFixture();
    for (let at = 0; at < 100; at += 1) state.apply([state.entry(put(`k${at}`, ""))]);
    const range = { key: utf8("x"), rangeEnd: undefined };
    const txn = (op: RequestOp) => ({
      kind: "txn" as const,
      request: { compare: [], success: [op], failure: [] },
    });
    const success = [txn(put("x", "")), txn({ kind: "delete-range", request: { ...range, prevKv: false } })];
    state.apply([state.entry({ kind: "txn", request: { compare: [], success, failure: [] } })]);
    expect(describeEvents(read(state, 2, undefined, { ranges: [range] }))).toEqual([
      "102 put x was -",
      "102 delete x was -",
    ]);
  });

  it("returns no events for future revisions, and never goes back", () => {
    expect(read(written(), 8)).toMatchObject({ next: place(8), events: [] });
    expect(read(written(), 20)).toMatchObject({ next: place(20), events: [] });
  });

  it("begins at the compacted revision at the earliest, and has no previous values from before it", () => {
    const state = written();
    state.apply([state.entry({ kind: "compact", request: { revision: 6 as Revision, physical: false } })]);
    expect(describeEvents(read(state, 5))).toEqual(["compacted 6"]);
    const before = describeEvents(read(state, 6));
    state.compactFully();
    expect(before).toEqual(["6 delete a was -", "7 put a was -"]);
    expect(describeEvents(read(state, 6))).toEqual(before);
  });
});
