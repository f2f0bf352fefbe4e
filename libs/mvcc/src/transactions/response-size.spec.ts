import { isDeletionTooLarge, isTxnTooLarge, type ResponseSizeLimits } from "./response-size";
import { MvccFixture } from "../../testing/mvcc-fixture";
import { deleteRequest, putRequest, rangeRequest, txnRequest } from "../../testing/requests";
import { choosePath } from "./txn";
import type { DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest } from "../model/types";

/** The size of one key-value in a response: key, value and the rest. */
const KEY_VALUE = 1 + 100 + 64;

const get = (rest: Partial<RangeRequest> = {}): RequestOp => ({
  kind: "range",
  request: rangeRequest("a", "z", rest),
});
const getOne: RequestOp = { kind: "range", request: rangeRequest("a") };
const del = (rest: Partial<DeleteRangeRequest> = {}): RequestOp => ({
  kind: "delete-range",
  request: { ...deleteRequest("a", "z"), ...rest },
});
const put = (rest: Partial<PutRequest> = {}): RequestOp => ({
  kind: "put",
  request: { ...putRequest("a", "x".repeat(100)), ...rest },
});
const inside = (...success: RequestOp[]): RequestOp => ({ kind: "txn", request: txnRequest({ success }) });

/** A store with "a" to "d", 100 bytes each. */
function prepared(): MvccFixture {
  const store = new MvccFixture();
  for (const key of ["a", "b", "c", "d"])
    store.write((session) => session.put(putRequest(key, "x".repeat(100))));
  return store;
}

/** The smallest limit that allows the response. */
function smallestLimit(isTooLarge: (measure: ResponseSizeLimits) => boolean, storedBytes = 1e9): number {
  let found = -1;
  prepared().write(({ view, revision }) => {
    const measure = { view, revision, storedBytes, keyValueBytesMax: 1e9 };
    found = 0;
    while (isTooLarge({ ...measure, responseBytesMax: found })) found += 1;
  });
  return found;
}

const ofTxn = (parts: Partial<TxnRequest>, storedBytes?: number): number => {
  const txn = txnRequest(parts);
  return smallestLimit(
    (measure) => isTxnTooLarge(measure, txn, choosePath(measure.view, txn, measure.revision)),
    storedBytes,
  );
};

describe("the limit of a response", () => {
  it("allows a deletion to return exactly this much, and not one byte more", () => {
    expect(smallestLimit((measure) => isDeletionTooLarge(measure, deleteRequest("a", "z")))).toBe(
      4 * KEY_VALUE,
    );
    expect(smallestLimit((measure) => isDeletionTooLarge(measure, deleteRequest("b")))).toBe(KEY_VALUE);
    expect(smallestLimit((measure) => isDeletionTooLarge(measure, deleteRequest("x", "z")))).toBe(0);
  });

  it.each<[string, RequestOp[], number]>([
    ["adds up all operations", [get(), del({ prevKv: true }), getOne], 9 * KEY_VALUE],
    ["counts nested transactions", [get(), inside(get(), inside(get()))], 12 * KEY_VALUE],
    ["counts what a put returns and what later ranges may see of it", [put({ prevKv: true })], 2 * KEY_VALUE],
    ["ignores key-values that are not returned", [put(), del(), get({ countOnly: true })], 0],
    ["counts keys without values for keys-only requests", [get({ keysOnly: true })], 4 * (KEY_VALUE - 100)],
    ["counts no more keys than the limit of a range", [get({ limit: 2 })], 2 * KEY_VALUE],
    ["or those of a sorted range", [get({ limit: 1, sortOrder: "descend", sortTarget: "mod" })], KEY_VALUE],
    ["leaves out filtered keys", [get({ minModRevision: 4 as RangeRequest["revision"] })], 2 * KEY_VALUE],
    ["reads at the requested revision", [get({ revision: 3 as RangeRequest["revision"] })], 2 * KEY_VALUE],
  ])("%s", (_title, success, bytes) => {
    expect(ofTxn({ success })).toBe(bytes);
  });

  it("counts only the taken branch", () => {
    expect(ofTxn({ success: [put()], failure: [get()] })).toBe(0);
  });

  it("reads nothing if the store is too small for a large response", () => {
    const storedBytes = 4 * (1 + 32 + 100);
    expect(ofTxn({ success: [get()] }, storedBytes)).toBe(4 * KEY_VALUE);
    const unreadable = {} as ResponseSizeLimits["view"];
    const measure = {
      view: unreadable,
      revision: 5 as ResponseSizeLimits["revision"],
      keyValueBytesMax: 100,
    };
    const request = deleteRequest("a", "z");
    expect(isDeletionTooLarge({ ...measure, storedBytes, responseBytesMax: 2 * storedBytes }, request)).toBe(
      false,
    );
    expect(() =>
      isDeletionTooLarge({ ...measure, storedBytes, responseBytesMax: 2 * storedBytes - 1 }, request),
    ).toThrow();
  });
});
