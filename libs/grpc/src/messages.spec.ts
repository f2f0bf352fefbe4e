import { deflateSync, gzipSync } from "node:zlib";
import { utf8 } from "@quorate/base";
import { encodingFault, frameMessage, MessageReader } from "./messages";

const BYTES_MAX = 2 * 1024 * 1024;

function compressed(message: Uint8Array): Uint8Array {
  const frame = frameMessage(message);
  frame[0] = 1;
  return frame;
}

/** Returns the text of each readable message, and the code of each failure. */
function read(reader: MessageReader): string[] {
  const all: string[] = [];
  for (let next = reader.next(); next !== undefined; next = reader.next()) {
    if (!(next instanceof Uint8Array)) return [...all, `${next.code}: ${next.detail}`];
    all.push(Buffer.from(next).toString());
  }
  return all;
}

describe("MessageReader", () => {
  it("finds the same messages wherever chunks end", () => {
    const bytes = Buffer.concat([
      frameMessage(utf8("one")),
      frameMessage(utf8("")),
      frameMessage(utf8("three")),
    ]);
    for (let size = 1; size <= bytes.length; size += 1) {
      const reader = new MessageReader("", BYTES_MAX);
      const all: string[] = [];
      for (let at = 0; at < bytes.length; at += size) {
        reader.push(bytes.subarray(at, at + size));
        all.push(...read(reader));
      }
      expect(all).toEqual(["one", "", "three"]);
      expect(reader.isPartial).toBe(false);
    }
  });

  it.each([1, 2, 5, 7, 64, 1000])("returns the same messages from chunks of %i bytes", (size) => {
    const messages = ["first", "", "7".repeat(300), "last"];
    const bytes = Buffer.concat(messages.map((text) => frameMessage(utf8(text))));
    const reader = new MessageReader("", Infinity);
    const all: string[] = [];
    for (let at = 0; at < bytes.length; at += size) {
      reader.push(bytes.subarray(at, at + size));
      all.push(...read(reader));
    }
    expect(all).toEqual(messages);
  });

  it("copies messages out of their chunks", () => {
    const reader = new MessageReader("", BYTES_MAX);
    const chunk = frameMessage(utf8("one"));
    reader.push(chunk);
    const message = reader.next();
    chunk.fill(0);
    expect(message).toEqual(new Uint8Array(utf8("one")));
  });

  it("refuses a message that is too long before it has arrived", () => {
    const reader = new MessageReader("", BYTES_MAX);
    reader.push(frameMessage(new Uint8Array(BYTES_MAX + 1)).subarray(0, 5));
    expect(read(reader)).toEqual([
      "message-too-large: grpc: received message larger than max (2097153 vs. 2097152)",
    ]);
  });

  it.each([
    ["gzip", gzipSync],
    ["deflate", deflateSync],
  ])("reads messages compressed with %s, and uncompressed ones in the same stream", (encoding, compress) => {
    const reader = new MessageReader(encoding, BYTES_MAX);
    reader.push(Buffer.concat([compressed(compress("squeezed")), frameMessage(utf8("plain"))]));
    expect(read(reader)).toEqual(["squeezed", "plain"]);
  });

  it("refuses messages that can't be decompressed, or would become too long", () => {
    const broken = new MessageReader("gzip", BYTES_MAX);
    broken.push(compressed(utf8("?")));
    expect(read(broken)[0]).toMatch(/^unreadable-message: grpc: failed to decompress/);
    const bomb = new MessageReader("gzip", BYTES_MAX);
    bomb.push(compressed(gzipSync(new Uint8Array(BYTES_MAX * 4))));
    expect(read(bomb)[0]).toMatch(/^message-too-large/);
  });

  it.each(["", "identity"])("refuses a compressed message if the encoding is %j", (encoding) => {
    const reader = new MessageReader(encoding, BYTES_MAX);
    reader.push(compressed(gzipSync("squeezed")));
    expect(read(reader)).toEqual([
      "unreadable-message: grpc: compressed flag set with identity or empty encoding",
    ]);
  });

  it("refuses a message in an unknown format", () => {
    const reader = new MessageReader("gzip", BYTES_MAX);
    const message = frameMessage(utf8("?"));
    message[0] = 2;
    reader.push(message);
    expect(read(reader)).toEqual(["unreadable-message: grpc: received unexpected payload format 2"]);
  });
});

describe("encodingFault", () => {
  it("refuses encodings that this server can't read", () => {
    expect(["", "identity", "gzip", "deflate"].map(encodingFault)).toEqual(Array(4).fill(undefined));
    const text = 'grpc: Decompressor is not installed for grpc-encoding "snappy"';
    expect(encodingFault("snappy")).toMatchObject({ code: "unimplemented", detail: text });
    expect(encodingFault("constructor")).toMatchObject({ code: "unimplemented" });
  });
});
