import { once } from "node:events";
import {
  connect,
  type ClientHttp2Session,
  type IncomingHttpHeaders,
  type OutgoingHttpHeaders,
} from "node:http2";
import { createServer, type AddressInfo, type Server, type Socket } from "node:net";
import * as fc from "fast-check";
import { Flag, FRAME_HEAD_BYTES, FrameType, PREFACE } from "./frames";
import { HeaderDecoder, type HeaderFault } from "./header-decoder";
import { encodeHeaders } from "./header-encoder";
import { FIELD_OVERHEAD_BYTES } from "./header-table";

const FAULTS: readonly HeaderFault[] = ["undecodable", "malformed", "too-large"];

/** Finds the header blocks in the bytes that a client sent. */
function* headerBlocks(sent: Buffer): Generator<Buffer> {
  for (let at = PREFACE.length; at + FRAME_HEAD_BYTES <= sent.length;) {
    const end = at + FRAME_HEAD_BYTES + sent.readUIntBE(at, 3);
    if (end > sent.length) return;
    const skipped = (sent[at + 4]! & Flag.PRIORITY) === 0 ? 0 : 5;
    if (sent[at + 3] === FrameType.HEADERS) yield sent.subarray(at + FRAME_HEAD_BYTES + skipped, end);
    at = end;
  }
}

describe("HeaderDecoder", () => {
  let server: Server;
  let session: ClientHttp2Session;
  let received = Buffer.alloc(0);
  /** One decoder for the whole session, since later blocks refer to earlier ones. */
  const decoder = new HeaderDecoder();
  let seen = 0;

  /** Sends headers with Node's client and decodes them. */
  async function readBack(sent: OutgoingHttpHeaders): Promise<IncomingHttpHeaders | string> {
    const stream = session.request({ ":method": "POST", ":path": "/a.B/C", ...sent });
    stream.on("error", () => undefined);
    let block: Buffer | undefined;
    while (block === undefined) {
      await new Promise((resolve) => setImmediate(resolve));
      block = [...headerBlocks(received)][seen];
    }
    seen += 1;
    return decoder.decode(block);
  }

  beforeAll(async () => {
    const connected = new Promise<Socket>((resolve) => {
      server = createServer(resolve).listen(0, "127.0.0.1");
    });
    await once(server, "listening");
    session = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
    session.on("error", () => undefined);
    const socket = await connected;
    socket.on("error", () => undefined);
    socket.on("data", (chunk: Buffer) => (received = Buffer.concat([received, chunk])));
    socket.write(Buffer.from([0, 0, 0, FrameType.SETTINGS, 0, 0, 0, 0, 0]));
  });

  afterAll(() => {
    session.destroy();
    server.close();
  });

  const name = fc
    .string({
      unit: fc.constantFrom("a", "b", "x", "y", "z", "-", "0", "9", "_"),
      minLength: 1,
      maxLength: 12,
    })
    .map((text) => `x${text}`);
  const value = fc
    .string({
      unit: fc.integer({ min: 0x21, max: 0xff }).map((code) => String.fromCharCode(code)),
      maxLength: 200,
    })
    .filter((text) => !text.includes("\x7f"));

  it("decodes the headers of Node's client, with dynamic table and Huffman codes", async () => {
    await fc.assert(
      fc.property(fc.dictionary(name, value, { maxKeys: 8 }), async (sent) => {
        expect(await readBack(sent)).toMatchObject({ ":method": "POST", ":path": "/a.B/C", ...sent });
      }),
      { numRuns: 200 },
    );
  });

  it("evicts fields exactly when Node's client does", async () => {
    // A field counts as 64 bytes, so 64 fields fill the table of 4096 bytes.
    const authority = "a".repeat(64 - FIELD_OVERHEAD_BYTES - ":authority".length);
    const fields = Array.from({ length: 63 }, (_, at) => [
      `x${at + 10}`,
      "v".repeat(64 - FIELD_OVERHEAD_BYTES - 3),
    ]);
    for (let round = 0; round < 3; round += 1) {
      for (let at = 0; at < fields.length; at += 7) {
        const sent = { ":authority": authority, ...Object.fromEntries(fields.slice(at, at + 7)) };
        expect(await readBack(sent)).toMatchObject(sent);
      }
    }
  });

  it("decodes the blocks of encodeHeaders", () => {
    const headers = { "grpc-status": "13", "grpc-message": "m".repeat(1000) };
    expect(new HeaderDecoder().decode(encodeHeaders(headers))).toEqual(headers);
  });

  // The titles begin with the section of RFC 7541.
  it.each([
    ["2.3.3 an index beyond the table", [0xbe]],
    ["2.3.3 a name's index beyond the table", [0x7e, 0x01, 0x61]],
    ["4.2 a new size of the table after a field", [0x82, 0x20]],
    ["5.1 an endless integer", [0xff, 0xff, 0xff, 0xff, 0xff, 0xff]],
    ["5.1 an integer that isn't complete", [0xff]],
    ["5.2 a string longer than the block", [0x00, 0x05, 0x61]],
    ["5.2 more than seven bits of padding", [0x00, 0x82, 0x1f, 0xff, 0x00]],
    ["5.2 padding that isn't all ones", [0x00, 0x81, 0x18, 0x00]],
    ["5.2 the end-of-string symbol", [0x00, 0x84, 0xff, 0xff, 0xff, 0xff, 0x00]],
    ["6.1 index 0", [0x80]],
    ["6.3 a table above the limit", [0x3f, 0xe2, 0x1f]],
  ])("%s can't be decoded", (_what, bytes) => {
    expect(new HeaderDecoder().decode(Uint8Array.from(bytes))).toBe("undecodable");
  });

  it.each<[string, string[]]>([
    // Appendix C.3 and C.4: the same requests without and with Huffman codes.
    [
      "C.3",
      [
        "828684410f7777772e6578616d706c652e636f6d",
        "828684be58086e6f2d6361636865",
        "828785bf400a637573746f6d2d6b65790c637573746f6d2d76616c7565",
      ],
    ],
    [
      "C.4",
      [
        "828684418cf1e3c2e5f23a6ba0ab90f4ff",
        "828684be5886a8eb10649cbf",
        "828785bf408825a849e95ba97d7f8925a849e95bb8e8b4bf",
      ],
    ],
  ])("%s: decodes the examples of the RFC", (_what, blocks) => {
    const decoder = new HeaderDecoder();
    const request = { ":method": "GET", ":scheme": "http", ":path": "/", ":authority": "www.example.com" };
    expect(blocks.map((block) => decoder.decode(Buffer.from(block, "hex")))).toEqual([
      request,
      { ...request, "cache-control": "no-cache" },
      { ...request, ":scheme": "https", ":path": "/index.html", "custom-key": "custom-value" },
    ]);
  });

  it("6.2 adds a field to the table only if the block says so", () => {
    for (const [first, isKept] of [
      [0x40, true],
      [0x00, false],
      [0x10, false],
    ] as const) {
      const decoder = new HeaderDecoder();
      expect(decoder.decode(Uint8Array.of(first, 1, 0x61, 1, 0x62))).toEqual({ a: "b" });
      expect(decoder.decode(Uint8Array.of(0xbe))).toEqual(isKept ? { a: "b" } : "undecodable");
    }
  });

  it("4.3 forgets fields when the table becomes smaller, and knows none of them when it grows again", () => {
    const decoder = new HeaderDecoder();
    const kept = Uint8Array.of(0x40, 1, 0x61, 1, 0x62); // 34 bytes in the table
    decoder.decode(kept);
    expect(decoder.decode(Uint8Array.of(0x3f, 3, 0xbe))).toEqual({ a: "b" });
    expect(decoder.decode(Uint8Array.of(0x3f, 2, 0x3f, 0xe1, 0x1f))).toEqual({});
    expect(decoder.decode(Uint8Array.of(0xbe))).toBe("undecodable");
  });

  it("4.4 an entry above the size of the table empties it, and may use the name of one that it drives out", () => {
    const decoder = new HeaderDecoder();
    decoder.decode(Uint8Array.of(0x3f, 3, 0x40, 1, 0x61, 1, 0x62)); // the table has 34 bytes
    expect(decoder.decode(Uint8Array.of(0x7e, 1, 0x63))).toEqual({ a: "c" });
    expect(decoder.decode(Uint8Array.of(0x7e, 2, 0x63, 0x63))).toEqual({ a: "cc" });
    expect(decoder.decode(Uint8Array.of(0xbe))).toBe("undecodable");
  });

  it("refuses a small block that expands to large headers", () => {
    const decoder = new HeaderDecoder();
    const kept = Buffer.concat([Buffer.from([0x40, 1, 0x78, 0x7f, 0x81, 0x17]), Buffer.alloc(3072, 0x79)]);
    expect(decoder.decode(kept)).toEqual({ x: "y".repeat(3072) });
    expect(decoder.decode(Buffer.alloc(100, 0xbe))).toBe("too-large");
  });

  it("returns headers or a fault for any bytes", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
        const headers = new HeaderDecoder().decode(bytes);
        expect(typeof headers === "object" || FAULTS.includes(headers)).toBe(true);
      }),
      { numRuns: 2000 },
    );
  });
});
