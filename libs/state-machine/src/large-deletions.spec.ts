import { createHash } from "node:crypto";
import { bytesToHex } from "@quorate/base";
import type { RequestOp } from "@quorate/mvcc";
import {
  bytes,
  deleteRequest,
  lease,
  putRequest,
  rangeRequest,
  revision,
  txnRequest,
} from "../../mvcc/testing/requests";
import { StateFixture } from "../testing/state-fixture";
import type { Command } from "./types";

const ID = lease(5n);
/** The revision before the deletion. */
const BEFORE = revision(2);
const LARGE_VALUE = "v".repeat(50);

const txn = (...success: RequestOp[]): Command => ({ kind: "txn", request: txnRequest({ success }) });
const range = (...request: Parameters<typeof rangeRequest>): RequestOp => ({
  kind: "range",
  request: rangeRequest(...request),
});
const put = (...request: Parameters<typeof putRequest>) =>
  ({ kind: "put", request: putRequest(...request) }) as const;
const remove = (...request: Parameters<typeof deleteRequest>) =>
  ({ kind: "delete-range", request: deleteRequest(...request) }) as const;

const DELETIONS: readonly (readonly [string, Command])[] = [
  ["the end of a lease", { kind: "lease-revoke", request: { id: ID } }],
  ["a delete", remove("a", "x")],
  ["a delete that returns the key-values", remove("a", "x", true)],
  ["a transaction that puts a deleted key again", txn(remove("a", "x"), put("c", "new"))],
];

/** Commands in the same batch, which need what the deletion has left. */
const LATER: readonly (readonly [string, Command])[] = [
  ["nothing", txn()],
  ["a read of a deleted key", txn(range("c"))],
  ["a read of all keys", txn(range("a", "z"))],
  ["a count", txn(range("a", "z", { countOnly: true }))],
  [
    "reads of the past",
    txn(range("c", undefined, { revision: BEFORE }), range("a", "z", { revision: BEFORE })),
  ],
  ["a put of a deleted key", txn(put("c", "again", { prevKv: true }), range("a", "z"))],
  ["another delete", remove("b", "z", true)],
  ["a new lease with the same id", { kind: "lease-grant", request: { id: ID, ttlSeconds: 9 } }],
];

/** Applies both commands in one batch, and describes the result. */
function resultOf(earlyWritesAfter: number, format: number, commands: readonly Command[]): unknown {
  const state = new StateFixture({ bulkDeleteAfterKeys: earlyWritesAfter });
  state.upgrade(format, LARGE_VALUE.length - 1);
  const attach = (key: string, value = key): RequestOp => put(key, value, { lease: ID });
  state.apply([
    state.entry(
      { kind: "lease-grant", request: { id: ID, ttlSeconds: 100 } },
      txn(attach("a"), attach("b", LARGE_VALUE), attach("c"), attach("d\0"), attach("e"), put("y")),
    ),
  ]);
  const { outcomes, events } = state.apply([state.entry(put("b", "changed", { lease: ID }), ...commands)]);
  const columns = (["latest", "history", "lease", "event", "meta"] as const).map((column) =>
    state.rows(column),
  );
  const { effectHash } = state.machine.position;
  const count = state.machine.read({
    kind: "range",
    request: rangeRequest(bytes("a"), "z", { countOnly: true }),
  });
  expect(state.machine.condition.storedBytes).toBe(state.storedBytes());
  return { outcomes, events, columns, effectHash, count };
}

describe("a deletion that writes its rows at once", () => {
  for (const [deletion, first] of DELETIONS)
    it.each(LATER)(`gives the same result as any other: ${deletion}, then %s`, (_later, second) => {
      for (const format of [2, 3, 4]) {
        const expected = resultOf(1000, format, [first, second]);
        for (const after of [0, 1, 3]) expect(resultOf(after, format, [first, second])).toEqual(expected);
      }
    });
});

describe("a deletion of hundreds of keys", () => {
  const keys = Array.from({ length: 300 }, (_none, at) => `k${String(at).padStart(3, "0")}`);
  /**
   * Before the deletion, the same batch reads and changes some keys: near the beginning, near the end, or
   * none.
   */
  const touched = [[], ["k002"], ["k290"], ["k002", "k150", "k299"]].map((names) => ({ names }));

  it.each(touched)("gives the same result after changes of $names", ({ names }) => {
    const resultAfter = (earlyWritesAfter: number): unknown => {
      const state = new StateFixture({ bulkDeleteAfterKeys: earlyWritesAfter });
      for (const key of keys) state.apply([state.entry(put(key, "old"))]);
      const { outcomes, events } = state.apply([
        state.entry(
          txn(...names.flatMap((key) => [range(key), put(key, "changed")])),
          txn({ kind: "delete-range", request: deleteRequest("k0", "k1") }, range("k", "l")),
          remove("k1", "l", true),
        ),
      ]);
      // The next batch must not find a deleted row in the cache.
      const later = state.apply([state.entry(...keys.map((key) => put(key, "new", { prevKv: true })))]);
      expect(state.machine.condition.storedBytes).toBe(state.storedBytes());
      return { outcomes, events, later, effectHash: state.machine.position.effectHash };
    };
    const expected = resultAfter(1000);
    for (const after of [0, 3, 150]) expect(resultAfter(after)).toEqual(expected);
  });
});

describe("a deletion of thousands of keys", () => {
  const keys = Array.from({ length: 2600 }, (_none, at) => `k${String(at).padStart(4, "0")}`);
  const ALL: readonly (readonly [string, readonly Command[]])[] = [
    ["a delete", [remove("k0007", "k2590", true)]],
    ["the end of a lease", [{ kind: "lease-revoke", request: { id: ID } }]],
    ["deletes that overlap", [put("k1500+"), remove("k1400", "k1600"), remove("k", "l", true), put("k2000")]],
  ];

  describe.each([true, false])("whose rows are cached: %s", (isCached) => {
    it.each(ALL)("leaves the same rows, counts and ranges: %s", (_what, commands) => {
      const resultAfter = (earlyWritesAfter: number): string => {
        const state = new StateFixture({ bulkDeleteAfterKeys: earlyWritesAfter });
        const puts = keys.map((key, at) => put(key, key, at % 100 === 0 ? {} : { lease: ID }));
        state.apply([state.entry({ kind: "lease-grant", request: { id: ID, ttlSeconds: 9 } }, txn(...puts))]);
        if (!isCached) state.restart();
        const read = () => [
          ...[false, true].map((countOnly) =>
            state.machine.read({ kind: "range", request: rangeRequest("k", "l", { countOnly }) }),
          ),
          state.machine.read({ kind: "range", request: rangeRequest("k0512", "k2048", { countOnly: true }) }),
          state.machine.keyCount,
          state.machine.liveBytes,
        ];
        while (!state.machine.isCounted) state.machine.countAhead(1000);
        read();
        const { outcomes, changedPrefixes } = state.apply([state.entry(...commands)]);
        const found = [
          read(),
          state.machine.position,
          keys.filter((key) => changedPrefixes.some((prefix) => key.startsWith(prefix))),
          state.rows("history"),
          state.rows("lease"),
        ];
        const again = state.apply([state.entry(put("k1234", "new", { prevKv: true }))]).outcomes;
        expect(state.machine.condition.storedBytes).toBe(state.storedBytes());
        return digestOf([outcomes, found, again]);
      };
      expect(resultAfter(1000)).toBe(resultAfter(Infinity));
    });
  });
});

/** Comparing thousands of rows with `toEqual` takes seconds. */
function digestOf(value: unknown): string {
  const text = JSON.stringify(value, function (this: Record<string, unknown>, name, part: unknown) {
    const raw = this[name];
    return ArrayBuffer.isView(raw)
      ? bytesToHex(raw as Uint8Array)
      : typeof part === "bigint"
        ? `${part}`
        : part;
  });
  return createHash("sha256").update(text).digest("hex");
}
