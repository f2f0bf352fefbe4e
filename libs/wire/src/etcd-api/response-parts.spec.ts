import type {
  DeleteRangeResponse,
  KeyValue,
  LeaseId,
  ResponseOp,
  Revision,
  TxnResponse,
  UnreadRangeReader,
} from "@quorate/mvcc";
import * as fc from "fast-check";
import { etcdserverpb } from "@quorate/protocol";
import { ResponseEncoder } from "./etcd-responses";
import {
  isLargeResponse,
  leaseKeyParts,
  PART_BYTES,
  responseParts,
  type ResponseParts,
} from "./response-parts";

const encoder = new ResponseEncoder({ clusterId: 1n, memberId: 2n });
const revision = fc.oneof(fc.nat(), fc.maxSafeNat()).map((value) => value as Revision);
const bytes = fc.oneof(
  fc.uint8Array({ maxLength: 300 }),
  fc.constant(new Uint8Array(PART_BYTES + 3).fill(7)),
);
const lease = fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }).map((id) => id as LeaseId);
const keyValue: fc.Arbitrary<KeyValue> = fc.record({
  key: fc.uint8Array({ maxLength: 20 }),
  createRevision: revision,
  modRevision: revision,
  version: fc.nat(),
  value: bytes,
  lease: fc.oneof(fc.constant(0n as LeaseId), lease),
});
const keyValues = fc.array(keyValue, { maxLength: 4 });
const deletion = fc.record({ revision, deleted: fc.nat(), prevKvs: keyValues });

const { txn } = fc.letrec<{ txn: TxnResponse; op: ResponseOp }>((tie) => ({
  txn: fc.record({
    revision: fc.constant(0 as Revision),
    succeeded: fc.boolean(),
    responses: fc.array(tie("op"), { maxLength: 3 }),
  }),
  op: fc.oneof(
    { depthSize: "small" },
    fc.record({
      kind: fc.constant("range" as const),
      response: fc.record({ revision, kvs: keyValues, more: fc.boolean(), count: fc.nat() }),
    }),
    fc.record({
      kind: fc.constant("put" as const),
      response: fc.record({ revision, prevKv: fc.option(keyValue, { nil: undefined }) }),
    }),
    fc.record({ kind: fc.constant("delete-range" as const), response: deletion }),
    fc.record({ kind: fc.constant("txn" as const), response: tie("txn") }),
  ),
}));

const ALL_READ = undefined as unknown as UnreadRangeReader;
const txnParts = (response: TxnResponse) => responseParts({ kind: "txn", response }, ALL_READ);
const deletionParts = (response: DeleteRangeResponse) =>
  responseParts({ kind: "delete-range", response }, ALL_READ);

function joined(head: Uint8Array, parts: ResponseParts): Buffer {
  const [totalBytes, ...all] = [...parts].filter((part) => part !== undefined) as [number, ...Uint8Array[]];
  expect(Buffer.concat(all).length).toBe(totalBytes);
  for (const part of all.slice(0, -1)) expect(part).toHaveLength(PART_BYTES);
  return Buffer.concat([head, ...all]);
}

function header(at: Revision): Uint8Array {
  return encoder.compact({ revision: at }, 3);
}

describe("a response in parts", () => {
  it("equals the encoder's output after the header: transactions", async () => {
    await fc.assert(
      fc.property(txn, (response) => {
        const whole = Buffer.from(encoder.txn(response, 3));
        expect(joined(header(response.revision), txnParts(response)).equals(whole)).toBe(true);
      }),
    );
  });

  it("equals the encoder's output after the header: deletions", async () => {
    await fc.assert(
      fc.property(deletion, (response) => {
        const whole = Buffer.from(encoder.deleteRange(response, 3));
        expect(joined(header(response.revision), deletionParts(response)).equals(whole)).toBe(true);
      }),
    );
  });

  it("has a count of 0 if it is an empty range, because a size of 0 means a lost response", () => {
    const parts = responseParts(
      { kind: "range", response: { revision: 7 as Revision, kvs: [], more: false, count: 0 } },
      ALL_READ,
    );
    expect([...joined(new Uint8Array(0), parts)]).toEqual([0x20, 0]);
  });

  it("has a size but no parts if no client takes it, and is not measured to its end", () => {
    const kv = {
      key: Buffer.from("k"),
      value: { length: 2 ** 29 },
      createRevision: 1,
      modRevision: 1,
      version: 1,
      lease: 0n,
    };
    const endless = {
      *measure() {
        for (;;) yield [kv];
      },
    } as unknown as UnreadRangeReader;
    const op = { kind: "range", response: { unread: {} } } as ResponseOp;
    const parts = [...responseParts(op, endless)].filter((part) => part !== undefined);
    expect(parts.map((size) => Math.floor(Number(size) / 2 ** 29))).toEqual([4]);
  });

  it("contains the keys of a lease after its other fields", () => {
    const keys = Array.from({ length: 9000 }, (_, at) => Buffer.from(`${at}`.padStart(100, "0")));
    const { keys: decoded } = etcdserverpb.LeaseTimeToLiveResponse.decode(
      joined(new Uint8Array(0), leaseKeyParts([keys], [keys.slice(0, 1), keys.slice(1)])),
    );
    expect(decoded.map((key) => Buffer.from(key).toString())).toEqual(keys.map((key) => key.toString()));
  });

  it("pauses between thousands of small key-values", () => {
    const kv = { createRevision: 1, modRevision: 1, version: 1, lease: 0n, value: Buffer.from("v") };
    const prevKvs = Array.from(
      { length: 10_000 },
      () => ({ ...kv, key: Buffer.from("k") }) as unknown as KeyValue,
    );
    const parts = [...deletionParts({ revision: 2 as Revision, deleted: 10_000, prevKvs })];
    expect(parts.filter((part) => part === undefined)).toHaveLength(7);
  });
});

describe("a large response", () => {
  const kvs = (count: number, valueBytes: number): KeyValue[] =>
    Array.from(
      { length: count },
      () =>
        ({
          key: Buffer.from("k"),
          value: new Uint8Array(valueBytes),
          createRevision: 1,
          modRevision: 1,
          version: 1,
          lease: 0n,
        }) as unknown as KeyValue,
    );

  it("is recognized by the total size of its keys and values", () => {
    const response = (count: number) => ({
      revision: 1 as Revision,
      deleted: count,
      prevKvs: kvs(count, 1000),
    });
    expect(isLargeResponse({ kind: "delete-range", response: response(97) }, 100_000)).toBe(false);
    expect(isLargeResponse({ kind: "delete-range", response: response(98) }, 100_000)).toBe(true);
  });

  it("is recognized over all operations, including nested ones", () => {
    const inner: ResponseOp = {
      kind: "range",
      response: { revision: 1 as Revision, kvs: kvs(40, 1000), more: false, count: 40 },
    };
    const response = (responses: ResponseOp[]): TxnResponse => ({
      revision: 0 as Revision,
      succeeded: true,
      responses,
    });
    const nested = response([inner, { kind: "txn", response: response([inner, inner]) }]);
    expect(isLargeResponse({ kind: "txn", response: response([inner, inner]) }, 100_000)).toBe(false);
    expect(isLargeResponse({ kind: "txn", response: nested }, 100_000)).toBe(true);
  });
});
