import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { STATE_COLUMNS, StateMachine, type Command, type StateColumn } from "@quorate/state-machine";
import { RocksKeyValueStore } from "@quorate/storage-rocksdb";
import {
  compareRequest,
  txnRequest,
  deleteRequest,
  lease,
  putRequest,
  rangeRequest,
} from "../../../../libs/mvcc/testing/requests";

/** The costly steps of a deletion. Making one array of bytes takes the engine longer than storing a row. */
const mockWork = { arrays: 0, comparisons: 0 };
jest.mock("../../../../libs/storage-rocksdb/src/engine", () => {
  const actual = jest.requireActual<{ engine(): unknown }>("../../../../libs/storage-rocksdb/src/engine");
  const real = actual.engine() as {
    db_get_many_sync(...all: unknown[]): unknown[];
    iterator_nextv_sync(...all: unknown[]): { rows: unknown[] };
  };
  const count = (rows: unknown[]): unknown[] => {
    mockWork.arrays += rows.filter((row) => ArrayBuffer.isView(row)).length;
    return rows;
  };
  const counting = {
    ...real,
    db_get_many_sync: (...all: unknown[]) => count(real.db_get_many_sync(...all)),
    iterator_nextv_sync: (...all: unknown[]) => {
      const chunk = real.iterator_nextv_sync(...all);
      return { ...chunk, rows: count(chunk.rows) };
    },
  };
  return { ...actual, engine: () => counting };
});
jest.mock("../../../../libs/base/src/bytes", () => {
  const real = jest.requireActual<typeof import("@quorate/base")>("../../../../libs/base/src/bytes");
  return {
    ...real,
    compareBytes: (a: Uint8Array, b: Uint8Array) => ((mockWork.comparisons += 1), real.compareBytes(a, b)),
  };
});

const KEYS = 5000;
/** Its last byte begins a character of UTF-8. */
const ID = lease(0x80f0n);
const DELETE = { kind: "delete-range", request: deleteRequest("k", "l") } as const;
const REVOKE: Command = { kind: "lease-revoke", request: { id: ID } };

const root = mkdtempSync(join(tmpdir(), "quorate-delete-cost-"));
afterAll(() => rmSync(root, { recursive: true, force: true }));

/** Returns the work for each key that the commands delete. */
async function workOf(
  commands: readonly Command[],
  isCached: boolean,
  keyAt = (at: number): string => `k${at}`,
): Promise<typeof mockWork> {
  const directory = mkdtempSync(join(root, "state-"));
  await using view = await RocksKeyValueStore.open<StateColumn>({
    directory,
    columns: STATE_COLUMNS,
    createIfMissing: true,
  });
  const machine = new StateMachine(isCached ? {} : { cacheBytesMax: 0 }, { view });
  const apply = (all: readonly Command[]): number => {
    const batch = view.batch();
    const { counts } = machine.apply([{ index: machine.position.index + 1, term: 1, commands: all }], batch);
    batch.write({ sync: false });
    return counts.deletes;
  };
  apply([
    { kind: "lease-grant", request: { id: ID, ttlSeconds: 9 } },
    ...Array.from({ length: KEYS }, (_none, at): Command => ({
      kind: "put",
      request: putRequest(keyAt(at), "v", { lease: ID }),
    })),
  ]);
  // The counts and the kept ranges must follow the deletion.
  while (!machine.isCounted) machine.countAhead(KEYS);
  machine.read({ kind: "range", request: rangeRequest("k", "l") });
  Object.assign(mockWork, { arrays: 0, comparisons: 0 });
  expect(apply(commands)).toBe(KEYS);
  const { arrays, comparisons } = mockWork;
  return { arrays: arrays / KEYS, comparisons: comparisons / KEYS };
}

describe.each([
  ["a delete", DELETE],
  ["the end of a lease", REVOKE],
])("%s with thousands of keys", (_what, command) => {
  it("reads no row that is cached, and doesn't search for each key", async () => {
    const { arrays, comparisons } = await workOf([command], true);
    expect(arrays).toBeLessThan(0.1);
    expect(comparisons).toBeLessThan(0.5);
  });

  it("also finds the keys that the engine can't return as text", async () => {
    const keyAt = (at: number): string => (at % 1500 === 0 ? `k${at}\u00e9` : `k${at}`);
    expect((await workOf([command], false, keyAt)).arrays).toBeGreaterThan(1.1);
  });

  it("reads each other row once", async () => {
    expect((await workOf([command], false)).arrays).toBeLessThan(1.1);
  });
});

describe("a transaction that compares thousands of keys", () => {
  const compare = [compareRequest("k", { kind: "version", operand: 1 }, "equal", "l")];
  const txn: Command = { kind: "txn", request: txnRequest({ compare, success: [DELETE] }) };

  it("reads no row that is cached", async () => {
    expect((await workOf([txn], true)).arrays).toBeLessThan(0.1);
  });
});
