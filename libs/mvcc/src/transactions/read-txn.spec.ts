import * as fc from "fast-check";
import { MvccFixture, formatKeyValues } from "../../testing/mvcc-fixture";
import {
  compareRequest,
  deleteRequest,
  putRequest,
  rangeRequest,
  revision,
  txnRequest,
} from "../../testing/requests";
import { ResponseBudget } from "../ranges/response-budget";
import { ReadTxn, type ReadTxnResult } from "./read-txn";
import { choosePath, runTxn } from "./txn";
import type { RangeRequest, RequestOp, TxnRequest } from "../model/types";

const opOf = (rest: Partial<RangeRequest> = {}): RequestOp => ({
  kind: "range",
  request: rangeRequest("k", "l", rest),
});

function filled(keys: number, value = "v"): MvccFixture {
  const store = new MvccFixture();
  for (let at = 0; at < keys; at += 1)
    store.write((session) => session.put(putRequest(`k${(at * 7) % 20}`, value)));
  return store;
}

function begin(store: MvccFixture, txn: TxnRequest, responseBytesMax = Infinity): ReadTxn {
  return new ReadTxn(txn, {
    view: store,
    revisions: () => store,
    responseBytesMax,
  });
}

function finish(run: ReadTxn, rows: number, between: () => void): { result: ReadTxnResult; steps: number } {
  for (let steps = 1; steps <= 10_000; steps += 1) {
    const result = run.step({ bytes: 2e6, rows });
    if (result !== undefined) return { result, steps };
    between();
  }
  throw new Error("The transaction does not end");
}

describe("ReadTxn", () => {
  it("answers as in one step at its first revision, while the store changes", async () => {
    const ops = fc.array(
      fc
        .record({
          limit: fc.nat(22),
          countOnly: fc.boolean(),
          keysOnly: fc.boolean(),
          minModRevision: fc.constantFrom(revision(0), revision(12)),
          revision: fc.constantFrom(revision(0), revision(9)),
          sortOrder: fc.constantFrom("none" as const, "ascend" as const, "descend" as const),
          sortTarget: fc.constantFrom("key" as const, "mod" as const),
        })
        .map(opOf),
      { maxLength: 3 },
    );
    await fc.assert(
      fc.property(
        ops,
        ops,
        fc.integer({ min: 20, max: 30 }),
        fc.integer({ min: 1, max: 30 }),
        (success, failure, below, rows) => {
          const store = filled(25);
          const compare = compareRequest("k", { kind: "mod", operand: revision(below) }, "less", "l");
          const txn = txnRequest({ compare: [compare], success, failure });
          const { revision: at } = store;
          const refuse = (): never => {
            throw new Error("it only reads");
          };
          const whole = { view: store, visibleRevision: at, put: refuse, deleteRange: refuse };
          const response = runTxn(whole, txn, choosePath(store, txn, at), new ResponseBudget(Infinity));
          let changes = 0;
          const { result } = finish(begin(store, txn), rows, () => {
            const key = `k${(changes += 3) % 25}`;
            store.write((session) =>
              changes % 2 === 0
                ? session.put(putRequest(key, "later"))
                : session.deleteRange(deleteRequest(key)),
            );
          });
          expect(result).toEqual({ response });
        },
      ),
      { numRuns: 200 },
    );
  });

  it("starts again after a compaction, and ends even if there is one after each step", () => {
    const store = filled(20);
    const { result, steps } = finish(begin(store, txnRequest({ success: [opOf({ limit: 1 })] })), 2, () => {
      store.write((session) => session.put(putRequest("k0", `at ${store.revision + 1}`)));
      store.compactRevision = store.revision;
    });
    const found = "response" in result ? result.response.responses[0] : undefined;
    expect([steps, found?.kind === "range" && formatKeyValues(found.response.kvs)]).toEqual([
      4,
      ["k0=at 24"],
    ]);
  });

  it("fails if a revision that it names is compacted meanwhile", () => {
    const store = filled(20);
    const run = begin(store, txnRequest({ success: [opOf({ revision: revision(15) })] }));
    const { result } = finish(run, 2, () => (store.compactRevision = revision(16)));
    expect(result).toMatchObject({ error: { code: "compacted" } });
  });

  it("leaves the ranges unread for which the response has no room", () => {
    const txn = txnRequest({ success: Array.from({ length: 5 }, () => opOf()) });
    const result = begin(filled(10), txn, 1000).step({ bytes: 1e6, rows: 1e6 });
    const read = { response: { count: 10 } };
    const unread = { response: { kvs: [], unread: { request: { revision: 11 } } } };
    expect(result).toMatchObject({ response: { responses: [read, read, unread, unread, unread] } });
  });
});
