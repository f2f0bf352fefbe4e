import { decodeResponsePart, encodeResponsePart } from "./response-parts";
import {
  decodeNodeResponse,
  decodeReadRequest,
  encodeResponsePartRequest,
  encodeNodeResponse,
} from "./node-requests";

describe("large responses", () => {
  it("are announced together with their headers", () => {
    const results = [{ ok: true, bytes: Uint8Array.of(1, 2), large: 2n ** 64n - 1n }] as const;
    const decoded = decodeNodeResponse(encodeNodeResponse({ kind: "results", results }));
    expect(decoded).toMatchObject({ kind: "results", results: [{ ok: true, large: 2n ** 64n - 1n }] });
    expect(decoded.kind === "results" && decoded.results[0]!.ok && [...decoded.results[0]!.bytes]).toEqual([
      1, 2,
    ]);
  });

  it("are fetched part by part, with a read request that contains nothing else", () => {
    const request = { response: 2n ** 63n, index: 7, neededFrom: 5 };
    expect(decodeReadRequest(encodeResponsePartRequest(request))).toMatchObject({ reads: [], part: request });
  });

  it("arrive part by part", () => {
    const part = { totalBytes: 2 ** 33, content: Uint8Array.of(1, 2, 3) };
    const decoded = decodeResponsePart(encodeResponsePart(part));
    expect({ ...decoded, content: [...decoded!.content] }).toEqual({ ...part, content: [1, 2, 3] });
    expect(decodeResponsePart(encodeNodeResponse({ kind: "results", results: [] }))).toBeUndefined();
  });
});
