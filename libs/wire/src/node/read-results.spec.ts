import { utf8 } from "@quorate/base";
import type { KeyValue, LeaseId, RangeResponse, Revision } from "@quorate/mvcc";
import { ResponseEncoder } from "../etcd-api/etcd-responses";
import { encodeNodeResponse, type Result } from "./node-requests";
import { encodeReadResults, RangeResult } from "./read-results";

const TERM = 7;
const encoder = new ResponseEncoder({ clusterId: 2n ** 63n, memberId: 5n });

function rangeOf(...valueBytes: readonly number[]): RangeResponse {
  const kvs = valueBytes.map((bytes, at): KeyValue => {
    const revisions = {
      createRevision: 300 as Revision,
      modRevision: (2 ** 40) as Revision,
      version: at + 1,
    };
    return {
      ...revisions,
      key: utf8(`k${at}`),
      value: new Uint8Array(bytes).fill(at),
      lease: BigInt(-at) as LeaseId,
    };
  });
  return { revision: (2 ** 41) as Revision, kvs, more: kvs.length > 1, count: kvs.length };
}

describe("encodeReadResults", () => {
  it.each<[string, ...(RangeResponse | Result)[]]>([
    ["one range", rangeOf(0, 1, 127, 128, 20_000, 3_000_000)],
    ["an empty range", rangeOf()],
    ["several results", rangeOf(5), { ok: true, bytes: utf8("txn") }, rangeOf(200, 300)],
    ["a failure", { ok: false, failure: { code: "compacted", detail: "" } }, rangeOf(1)],
    ["a large answer", { ok: true, bytes: utf8("header"), large: 2n ** 60n }],
    ["nothing"],
  ])("encodes %s like the message encoder", (_, ...given) => {
    for (const next of [undefined, utf8("k9")]) {
      const whole = given.map((one): Result => {
        if (!("kvs" in one)) return one;
        const bytes = encoder.range(one, TERM);
        return next === undefined ? { ok: true, bytes } : { ok: true, bytes, next };
      });
      const results = given.map((one) =>
        "kvs" in one ? new RangeResult(encoder.compact(one, TERM), one, next) : one,
      );
      const encoded = encodeReadResults(results);
      expect(Buffer.compare(encoded, encodeNodeResponse({ kind: "results", results: whole }))).toBe(0);
      expect(encoded.buffer.byteLength).toBe(encoded.length);
    }
  });
});
