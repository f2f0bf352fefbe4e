import { decodeUtf8 } from "@quorate/base";
import type { SortOrder } from "@quorate/mvcc";
import { deleteRequest, putRequest, rangeRequest } from "../../mvcc/testing/requests";
import { StateFixture } from "../testing/state-fixture";

const keyAt = (at: number) => `k${String(at).padStart(5, "0")}`;

/**
 * Returns how many deleted keys lie within the scans of a repeated request for ten keys. RocksDB may pass
 * each of them.
 */
function deletedKeysInScans(
  deleted: number,
  [before, after]: readonly number[],
  sortOrder: SortOrder,
): number {
  const state = new StateFixture();
  const keys = Array.from({ length: before! + deleted + after! }, (_, at) => keyAt(at));
  state.apply([state.entry(...keys.map((key) => ({ kind: "put", request: putRequest(key) }) as const))]);
  while (!state.machine.isCounted) state.machine.countAhead(1000);
  const gone = keys.splice(before!, deleted);
  state.apply([state.entry({ kind: "delete-range", request: deleteRequest(gone[0]!, `${gone.at(-1)}+`) })]);
  const read = () =>
    state.machine.read({ kind: "slice", request: rangeRequest("k", "l", { limit: 10, sortOrder }) });
  for (let left = 10; left > 0; left -= 1) read();

  const scan = jest.spyOn(state.view, "scan");
  const outcome = read();
  const found =
    outcome.ok && outcome.kind === "range" ? outcome.response.kvs.map(({ key }) => decodeUtf8(key)) : [];
  expect(found).toEqual((sortOrder === "descend" ? keys.reverse() : keys).slice(0, 10));
  return scan.mock.calls.flatMap(([, from, to]) =>
    gone.filter((key) => key >= decodeUtf8(from) && key < decodeUtf8(to!)),
  ).length;
}

describe.each(["ascend", "descend"] as const)(
  "ten keys of a prefix that once had many, sorted to %s",
  (order) => {
    it.each([
      [0, 10],
      [10, 0],
      [5, 5],
      [400, 0],
      [0, 0],
    ])("cost the same after ten times as many deletions: %d are left before them, %d after", (...left) => {
      expect(deletedKeysInScans(6000, left, order)).toBe(deletedKeysInScans(600, left, order));
    });
  },
);

it("a write passes no more keys of an emptied range after ten times as many deletions", () => {
  const passed = (deleted: number): number => {
    const state = new StateFixture();
    const gone = Array.from({ length: deleted }, (_, at) => keyAt(at));
    state.apply([
      state.entry(...["a", ...gone, "z"].map((key) => ({ kind: "put", request: putRequest(key) }) as const)),
    ]);
    while (!state.machine.isCounted) state.machine.countAhead(1000);
    const remove = () =>
      state.apply([state.entry({ kind: "delete-range", request: deleteRequest("k", "l") })]);
    remove();
    const scan = jest.spyOn(state.view, "scan");
    remove();
    return scan.mock.calls.flatMap(([, from, to]) =>
      gone.filter((key) => key >= decodeUtf8(from) && key < decodeUtf8(to!)),
    ).length;
  };
  expect(passed(10_240)).toBe(passed(1024));
});
