import { messageToJson } from "./json";
import { jsonChunks } from "./json-chunks";
import { etcdserverpb } from "../encoding/messages";

const { RangeResponse, TxnResponse, LeaseTimeToLiveResponse } = etcdserverpb;

function expectSame(type: string, encoded: { finish(): Uint8Array }): Uint8Array[] {
  const bytes = encoded.finish();
  const asText = Buffer.concat([...jsonChunks(type, bytes, { text: true })]).toString();
  expect(JSON.parse(asText)).toEqual(messageToJson(type, bytes, { text: true }));
  const pieces = [...jsonChunks(type, bytes)];
  expect(JSON.parse(Buffer.concat(pieces).toString())).toEqual(messageToJson(type, bytes));
  return pieces;
}

const header = { clusterId: 1, memberId: 2, revision: 3 };
const kv = (valueBytes: number, at = 0) => ({
  key: Buffer.from(`key "${at}"`),
  value: Buffer.alloc(valueBytes, at),
  createRevision: 2,
  version: 1,
});
const many = Array.from({ length: 5000 }, (_, at) => kv(50, at));

describe("JSON in pieces", () => {
  it("equals the JSON of the whole message, however large the values are", () => {
    const kvs = [kv(10), kv(200_000, 1), kv(300_000, 2), ...many, kv(100_000), kv(0)];
    const pieces = expectSame("etcdserverpb.RangeResponse", RangeResponse.encode({ header, kvs, count: 9 }));
    expect(Math.max(...pieces.map(({ length }) => length))).toBeLessThan(500_000);
    expectSame("etcdserverpb.RangeResponse", RangeResponse.encode({ kvs: [kv(100_000)] }));
    expectSame("etcdserverpb.RangeResponse", RangeResponse.encode({ header, kvs: many, more: true }));
  });

  it("opens and closes nested objects and lists", () => {
    const range = { responseRange: { header: { revision: 7 }, kvs: many, count: 5000 } };
    const inner = { responseTxn: { header: {}, responses: [range, { responsePut: {} }, range] } };
    expectSame(
      "etcdserverpb.TxnResponse",
      TxnResponse.encode({ header, succeeded: true, responses: [{ responsePut: { header } }, inner, range] }),
    );
  });

  it("supports lists of bytes", () => {
    const keys = Array.from({ length: 9000 }, (_, at) => Buffer.from(`key ${at}`));
    const response = { header, ID: 5, TTL: -1, keys: [...keys, Buffer.alloc(100_000), Buffer.alloc(0)] };
    expectSame("etcdserverpb.LeaseTimeToLiveResponse", LeaseTimeToLiveResponse.encode(response));
  });

  it("has one piece for a small message", () => {
    expect(expectSame("etcdserverpb.RangeResponse", RangeResponse.encode({ header }))).toHaveLength(1);
    expect(expectSame("etcdserverpb.RangeResponse", RangeResponse.encode({}))).toHaveLength(1);
  });

  it("ends with an error if the bytes are malformed", () => {
    const bytes = RangeResponse.encode({ kvs: many }).finish();
    bytes.fill(0xff, 100_000);
    expect(() => [...jsonChunks("etcdserverpb.RangeResponse", bytes)]).toThrow("Cannot decode");
  });
});
