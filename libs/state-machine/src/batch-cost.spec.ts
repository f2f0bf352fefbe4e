import type { RequestOp } from "@quorate/mvcc";
import {
  bytes,
  compareRequest,
  deleteRequest,
  lease,
  putRequest,
  rangeRequest,
  revision,
  txnRequest,
} from "../../mvcc/testing/requests";
import { StateFixture } from "../testing/state-fixture";
import type { ApplyOptions, ApplyResult, Command, CommittedEntry } from "./types";

/**
 * Every visit of a row, in memory or in the store, compares or names its key. So these calls count the work.
 */
const mockWork = { keys: 0 };
jest.mock("../../base/src/bytes", () => {
  const real = jest.requireActual<typeof import("@quorate/base")>("../../base/src/bytes");
  return {
    ...real,
    compareBytes: (a: Uint8Array, b: Uint8Array) => ((mockWork.keys += 1), real.compareBytes(a, b)),
    binaryString: (key: Uint8Array) => ((mockWork.keys += 1), real.binaryString(key)),
  };
});

const N = 20;
const GROWTH_MAX = 12;

const put = (...request: Parameters<typeof putRequest>) =>
  ({ kind: "put", request: putRequest(...request) }) as const;
const remove = (...request: Parameters<typeof deleteRequest>) =>
  ({ kind: "delete-range", request: deleteRequest(...request) }) as const;
const range = (...request: Parameters<typeof rangeRequest>) =>
  ({ kind: "range", request: rangeRequest(...request) }) as const;
const txn = (...success: RequestOp[]): Command => ({ kind: "txn", request: txnRequest({ success }) });

/** What one request works on: a prefix with one key, which is attached to a lease of its own. */
interface Target {
  readonly from: string;
  readonly to: string;
  readonly key: string;
  readonly id: ReturnType<typeof lease>;
}

type Request = (target: Target) => Command;

/**
 * The compiler asks for a row for each new kind of command. Those without requests touch no keys and no
 * leases.
 */
const REQUESTS: Record<Command["kind"], Record<string, Request>> = {
  put: {
    "a new key": ({ key }) => put(`${key}2`, "v"),
    "an update": ({ key }) => put(key, "w", { prevKv: true }),
  },
  "delete-range": {
    "a delete": ({ key }) => remove(key),
    "a delete of a prefix": ({ from, to }) => remove(from, to, true),
  },
  txn: {
    "a range": ({ from, to }) => txn(range(from, to)),
    "a count": ({ from, to }) => txn(range(from, to, { countOnly: true })),
    "a range in reverse": ({ from, to }) => txn(range(from, to, { sortOrder: "descend", limit: 1 })),
    "a range of the past": ({ from, to }) => txn(range(from, to, { revision: revision(2) })),
    "a compare of a prefix": ({ from, to, key }) => ({
      kind: "txn",
      request: txnRequest({
        compare: [compareRequest(from, { kind: "version", operand: 1 }, "equal", to)],
        success: [put(key)],
      }),
    }),
  },
  "lease-grant": {
    "a grant": ({ id }) => ({ kind: "lease-grant", request: { id: lease(id << 20n), ttlSeconds: 9 } }),
  },
  "lease-revoke": { "a revoke": ({ id }) => ({ kind: "lease-revoke", request: { id } }) },
  "lease-expire": {
    "an expiry": ({ id }) => ({ kind: "lease-expire", request: { id, sequence: 1, term: 1 } }),
  },
  "lease-checkpoint": {
    "a checkpoint": ({ id }) => ({
      kind: "lease-checkpoint",
      request: { term: 1, checkpoints: [{ id, sequence: 1, remainingSeconds: 5 }] },
    }),
  },
  quota: {
    "a new quota": ({ from }) => ({
      kind: "quota",
      request: { action: "set", prefix: bytes(from), user: "", limits: { keys: 9 } },
    }),
  },
  compact: {},
  alarm: {},
  auth: {},
  membership: {},
  voided: {},
  "apply-report": {},
};

const KINDS = Object.values(REQUESTS).flatMap((requests) => Object.entries(requests));
const PAIRS = KINDS.flatMap(([first, a], at) =>
  KINDS.slice(at).map(([second, b]) => ({ first, second, a, b })),
);

function entriesOf(state: StateFixture, commands: readonly Command[]): CommittedEntry[] {
  const { index } = state.machine.position;
  return commands.map((command, at) => ({ index: index + 1 + at, term: 1, commands: [command] }));
}

/** The work of one batch in which both kinds take turns, `count` times each, on keys in no order. */
function workOf(a: Request, b: Request, count: number): number {
  const targets = Array.from({ length: 2 * count }, (_none, at): Target => {
    const name = `/${(at * 7919) % 10_007}`;
    return { from: `${name}/`, to: `${name}0`, key: `${name}/key`, id: lease(BigInt(at + 1)) };
  });
  const state = new StateFixture({ bulkDeleteAfterKeys: 0 });
  const grants = targets.map(({ id }): Command => ({ kind: "lease-grant", request: { id, ttlSeconds: 9 } }));
  state.apply([state.entry(...grants, txn(...targets.map(({ key, id }) => put(key, "v", { lease: id }))))]);
  const entries = entriesOf(
    state,
    targets.map((target, at) => (at % 2 === 0 ? a : b)(target)),
  );
  mockWork.keys = 0;
  const { outcomes } = state.machine.apply(entries, { put: () => undefined, del: () => undefined });
  expect(outcomes.flat().filter(({ ok }) => ok)).toHaveLength(entries.length);
  // To find one key among n takes log n comparisons, also in a batch of its own.
  return mockWork.keys / Math.log2(targets.length);
}

/** The bytes of all keys and values in the outcomes. */
function heldBytes(value: unknown): number {
  if (ArrayBuffer.isView(value)) return value.byteLength;
  if (typeof value !== "object" || value === null) return 0;
  return Object.values(value).reduce((sum: number, part) => sum + heldBytes(part), 0);
}

describe("the cost of a batch", () => {
  it.each(PAIRS)("grows like the number of its entries: $first and $second", ({ a, b }) => {
    expect(workOf(a, b, 10 * N)).toBeLessThanOrEqual(GROWTH_MAX * workOf(a, b, N));
  });

  const VALUE = "v".repeat(10_000);
  const READING: readonly (readonly [string, readonly Command[]])[] = [
    ["a read of a key", [txn(put("small"), range("large"))]],
    ["a read of a prefix", [txn(put("small"), range("l", "m"))]],
    ["a read of the past", [txn(put("small"), range("l", "m", { revision: revision(2) }))]],
    [
      "a nested read",
      [txn({ kind: "txn", request: txnRequest({ success: [put("small"), range("large")] }) })],
    ],
    ["a put with the previous value", [put("large", VALUE, { prevKv: true })]],
    ["a delete with the previous values", [remove("l", "m", true), put("large", VALUE)]],
  ];

  function firstBatch(commands: readonly Command[], options: ApplyOptions): ApplyResult {
    const state = new StateFixture();
    state.upgrade(3, 1000);
    state.apply([state.entry(put("large", VALUE))]);
    return state.apply(entriesOf(state, Array.from({ length: N }, () => commands).flat()), options);
  }

  it.each(READING)("has no responses that nobody waits for: %s", (_what, commands) => {
    expect(heldBytes(firstBatch(commands, { awaitedIndexes: new Set() }).outcomes)).toBe(0);
  });

  it.each(READING)("ends it when its responses hold enough: %s", (_what, commands) => {
    const { outcomes } = firstBatch(commands, { costMax: { rows: Infinity, bytes: 3 * VALUE.length } });
    expect(heldBytes(outcomes)).toBeGreaterThan(VALUE.length);
    expect(heldBytes(outcomes)).toBeLessThan(4 * VALUE.length);
  });

  it("ends it when it has visited enough rows, also deleted ones", () => {
    const state = new StateFixture();
    state.apply([state.entry(...Array.from({ length: 100 }, (_none, at) => put(`k${at}`)))]);
    const entries = entriesOf(
      state,
      Array.from({ length: N }, () => remove("k", "l")),
    );
    expect(state.apply(entries, { costMax: { rows: 500, bytes: Infinity } }).outcomes).toHaveLength(4);
  });
});
