import { etcdserverpb } from "@quorate/protocol";
import { countFields, lastField } from "./message-fields";

describe("countFields", () => {
  const kvs = Array.from({ length: 3 }, (_, at) => ({
    key: Buffer.from(`k${at}`),
    value: Buffer.alloc(300),
  }));

  it("counts what a message has of a field", () => {
    const range = etcdserverpb.RangeResponse.encode({
      header: { revision: 2 ** 50 },
      kvs,
      count: 3,
    }).finish();
    expect(countFields(Buffer.from(range), [2])).toBe(3);
    expect(countFields(Buffer.from(range), [4])).toBe(1);
    expect(countFields(Buffer.from(range), [7])).toBe(0);
  });

  it("counts in messages within messages", () => {
    const responses = [{ responsePut: {} }, { responseRange: { kvs } }, { responseRange: { kvs: [] } }];
    const txn = etcdserverpb.TxnResponse.encode({ succeeded: true, responses }).finish();
    expect(countFields(Buffer.from(txn), [3, 1, 2])).toBe(3);
  });
});

describe("lastField", () => {
  it("returns the last number or the last bytes of a field", () => {
    const kvs = [{ key: Buffer.from("a") }, { key: Buffer.from("b") }];
    const range = Buffer.from(etcdserverpb.RangeResponse.encode({ kvs, count: 100_000 }).finish());
    expect(lastField(range, 4)).toBe(100_000);
    expect(lastField(lastField(range, 2) as Buffer, 1)).toEqual(Buffer.from("b"));
    expect(lastField(range, 3)).toBeUndefined();
  });
});
