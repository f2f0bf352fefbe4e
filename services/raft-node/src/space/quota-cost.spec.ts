import * as fc from "fast-check";
import { etcdserverpb } from "@quorate/protocol";
import { boundaryValues } from "@quorate/testing";
import { encodeCommandBatch, type RawCommand } from "@quorate/wire";
import { costOfBatch, costOfBatchMax } from "./quota-cost";

const { LeaseGrantRequest, PutRequest, TxnRequest } = etcdserverpb;
type Op = etcdserverpb.RequestOp.$Properties;

function bytesOfLength(length: number): Uint8Array {
  return new Uint8Array(length).fill(1);
}

function putOp(keyBytes: number, valueBytes: number): Op {
  return { requestPut: { key: bytesOfLength(keyBytes), value: bytesOfLength(valueBytes) } };
}

function txn(success: Op[], failure: Op[] = []): RawCommand {
  return { kind: "txn", bytes: TxnRequest.encode({ success, failure }).finish() };
}

const put: RawCommand = {
  kind: "put",
  bytes: PutRequest.encode({ key: bytesOfLength(3), value: bytesOfLength(40) }).finish(),
};

describe("what requests cost", () => {
  it.each<[string, RawCommand, number]>([
    ["a put", put, 256 + 43],
    ["a grant", { kind: "lease-grant", bytes: LeaseGrantRequest.encode({ ID: 1, TTL: 5 }).finish() }, 64],
    ["a transaction: its larger branch", txn([putOp(1, 1), putOp(1, 1)], [putOp(1, 100)]), 516],
    ["a nested one", txn([{ requestTxn: { success: [putOp(1, 1)], failure: [putOp(2, 8)] } }]), 266],
    ["a transaction that only deletes", txn([{ requestDeleteRange: { key: bytesOfLength(9) } }]), 0],
    ["a delete", { kind: "delete-range", bytes: PutRequest.encode({ key: bytesOfLength(9) }).finish() }, 0],
    ["a revoke", { kind: "lease-revoke", bytes: LeaseGrantRequest.encode({ ID: 1 }).finish() }, 0],
  ])("is what etcd counts for %s", (_what, command, bytes) => {
    expect(costOfBatch(encodeCommandBatch([command]))).toBe(bytes);
  });

  // At each of these sizes the length field grows by one byte.
  it.each(boundaryValues(2 ** 7, 2 ** 14, 2 ** 20))(
    "counts every byte of a key, a value and both: %i",
    (size) => {
      const sizes = [
        [size, 0],
        [0, size],
        [size, size],
      ] as const;
      for (const [key, value] of sizes) {
        const batch = encodeCommandBatch([txn([putOp(key, value)])]);
        expect(costOfBatch(batch)).toBe(256 + key + value);
        expect(costOfBatchMax(batch)).toBeGreaterThanOrEqual(costOfBatch(batch));
      }
    },
  );

  it("adds up over a batch, and is 0 for one that can't be decoded", () => {
    expect(costOfBatch(encodeCommandBatch([put, put]))).toBe(598);
    expect(costOfBatch(Uint8Array.of(0xff))).toBe(0);
  });

  it("never exceeds the bound that needs no decoding", async () => {
    const ops = fc.array(fc.tuple(fc.nat({ max: 3 }), fc.nat({ max: 3 })), { maxLength: 20 });
    await fc.assert(
      fc.property(fc.array(ops, { maxLength: 5 }), fc.nat({ max: 5 }), (lists, grants) => {
        const commands = [
          ...lists.map((list) => txn(list.map(([key, value]) => putOp(key, value)))),
          ...Array.from({ length: grants }, (): RawCommand => ({
            kind: "lease-grant",
            bytes: bytesOfLength(0),
          })),
        ];
        const batch = encodeCommandBatch(commands);
        expect(costOfBatchMax(batch)).toBeGreaterThanOrEqual(costOfBatch(batch));
      }),
    );
  });
});
