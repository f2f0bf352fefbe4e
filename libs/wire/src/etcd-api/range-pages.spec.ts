import { utf8 } from "@quorate/base";
import type { KeyValue, LeaseId, Revision } from "@quorate/mvcc";
import { encodeChunkHead, etcdserverpb, isLongRange, splitRangeResponse } from "@quorate/protocol";
import { ResponseEncoder } from "./etcd-responses";

function keyValue(key: string): KeyValue {
  return {
    key: utf8(key),
    value: utf8(`value of ${key}`),
    createRevision: 2 as Revision,
    modRevision: 3 as Revision,
    version: 2,
    lease: 0n as LeaseId,
  };
}

function response(keys: readonly string[], more: boolean, count: number): Uint8Array {
  const encoder = new ResponseEncoder({ clusterId: 7n, memberId: 8n });
  return encoder.range({ revision: 9 as Revision, kvs: keys.map(keyValue), more, count }, 4);
}

describe("splitRangeResponse", () => {
  it("finds the keys and the other fields of the response", () => {
    const page = splitRangeResponse(response(["a", "b", "c"], true, 12));
    expect(page).toMatchObject({ keys: 3, more: true, count: 12, revision: 9 });
  });

  it("accepts a response without keys", () => {
    const page = splitRangeResponse(response([], false, 0));
    expect(page).toMatchObject({ keys: 0, more: false, count: 0, revision: 9 });
    expect(page.kvs).toHaveLength(0);
  });

  it("refuses bytes that aren't a range response", () => {
    expect(() => splitRangeResponse(Uint8Array.of(0x12, 0xff))).toThrow("Cannot decode RangeResponse");
  });
});

describe("encodeChunkHead", () => {
  it("creates chunks that merge to the original response", () => {
    const whole = response(["a", "b", "c"], true, 12);
    const [first, last] = [
      splitRangeResponse(response(["a", "b"], true, 12)),
      splitRangeResponse(response(["c"], true, 0)),
    ];
    const chunks = [
      Buffer.concat([encodeChunkHead(first.kvs.length), first.kvs]),
      Buffer.concat([
        encodeChunkHead(last.kvs.length, { header: first.header, more: last.more, count: first.count }),
        last.kvs,
      ]),
    ].map((chunk) => etcdserverpb.RangeStreamResponse.decode(chunk).rangeResponse!);
    expect(chunks[0]).toMatchObject({ header: null, more: false });
    const expected = etcdserverpb.RangeResponse.decode(whole);
    expect([...chunks[0]!.kvs!, ...chunks[1]!.kvs!]).toEqual(expected.kvs);
    expect(chunks[1]).toMatchObject({ header: expected.header, more: true, count: expected.count });
  });
});

describe("isLongRange", () => {
  const range = { rangeEnd: utf8("b"), limit: 1, countOnly: false };

  it.each([
    ["one key", { ...range, rangeEnd: undefined, limit: 0 }, false],
    ["a few keys", range, false],
    [
      "a few keys in key order",
      { ...range, sortOrder: "ascend" as const, sortTarget: "key" as const },
      false,
    ],
    ["a range without a limit", { ...range, limit: 0 }, true],
    ["a count", { ...range, countOnly: true }, true],
    ["the last key", { ...range, sortOrder: "descend" as const }, true],
    ["the oldest key", { ...range, sortTarget: "create" as const }, true],
  ])("tells whether a range may read many keys: %s", (_what, request, expected) => {
    expect(isLongRange(request)).toBe(expected);
  });
});
