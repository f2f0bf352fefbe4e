import { boundaryValues } from "@quorate/testing";
import {
  decodeBatchRequest,
  decodeBatchResponse,
  encodeBatchRequest,
  encodeBatchResponse,
  type BatchCall,
} from "./batch";

const kinds: readonly BatchCall["kind"][] = ["range", "put", "delete-range", "txn", "compact"];

describe("batches of calls", () => {
  it("are decoded as they were encoded, including empty requests", () => {
    const calls = kinds.map((kind, length) => ({ kind, bytes: new Uint8Array(length) }));
    const decoded = decodeBatchRequest(encodeBatchRequest(calls));
    expect(decoded.map(({ kind, bytes }) => [kind, bytes.length])).toEqual(
      kinds.map((kind, length) => [kind, length]),
    );
  });

  it("are answered one by one", () => {
    const error = {
      ok: false,
      code: 14,
      message: "etcdserver: request timed out",
      unknownOutcome: true,
    } as const;
    const [first, second] = decodeBatchResponse(
      encodeBatchResponse([{ ok: true, bytes: new Uint8Array(0) }, error]),
    );
    expect(first).toMatchObject({ ok: true });
    expect(second).toEqual(error);
  });

  // From each of these sizes on, a length takes one byte more.
  it.each(boundaryValues(2 ** 7, 2 ** 14, 2 ** 21))("encode a call and a response of %i bytes", (size) => {
    const bytes = new Uint8Array(size).fill(0xff);
    const next = Uint8Array.of(1, 2);
    const calls = decodeBatchRequest(
      encodeBatchRequest([
        { kind: "put", bytes },
        { kind: "txn", bytes: next },
      ]),
    );
    const responses = decodeBatchResponse(
      encodeBatchResponse([
        { ok: true, bytes },
        { ok: true, bytes: next },
      ]),
    );
    for (const decoded of [
      calls,
      responses.map((response) => (response.ok ? response : { bytes: next.subarray(1) })),
    ])
      expect(decoded.map((part) => Buffer.compare(part.bytes, part === decoded[0] ? bytes : next))).toEqual([
        0, 0,
      ]);
  });

  it("are malformed if they contain a call of an unknown kind", () => {
    expect(() => decodeBatchRequest(Uint8Array.of(0x0a, 0))).toThrow("its kind is not known");
    expect(() => decodeBatchResponse(Uint8Array.of(0x0a, 0))).toThrow("it is neither");
  });
});
