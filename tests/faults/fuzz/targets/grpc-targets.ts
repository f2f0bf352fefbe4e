import { gzipSync } from "node:zlib";
import { concatBytes, utf8 } from "@quorate/base";
import { frameMessage, MessageReader } from "../../../../libs/grpc/src/messages";
import { encodeHeaders, HeaderDecoder } from "@quorate/grpc";
import { fuzzTarget, type FuzzTarget } from "../engine/fuzz-target";

/** `:authority` as a literal, plain and in Huffman code. */
const PLAIN_AUTHORITY = concatBytes([Uint8Array.of(0x41, 17), utf8("http://node-a:237")]);
const HUFFMAN_AUTHORITY = Uint8Array.of(0x41, 0x85, 0x9c, 0x63, 0x18, 0xc6, 0x3f);

/** Other work runs between chunks, so many chunks don't block the process. */
const CHUNKS_MAX = 512;

/** The first byte is the size of the chunks. Any size must give the same result as the whole input. */
function chunksOf(input: Uint8Array): Buffer[] {
  const size = Math.max(1 + (input[0] ?? 0), Math.ceil(input.length / CHUNKS_MAX));
  const rest = Buffer.from(input.subarray(1));
  const chunks: Buffer[] = [];
  for (let at = 0; at < rest.length; at += size) chunks.push(rest.subarray(at, at + size));
  return chunks;
}

function messagesIn(input: Uint8Array, encoding: string): unknown[] {
  const reader = new MessageReader(encoding, 2 * 1024 * 1024);
  const messages: unknown[] = [];
  for (const chunk of chunksOf(input)) {
    reader.push(chunk);
    for (let next = reader.next(); next !== undefined; next = reader.next()) {
      messages.push(next);
      if (!(next instanceof Uint8Array)) return messages; // the stream ends with a refusal
    }
  }
  return messages;
}

export const grpcTargets: readonly FuzzTarget[] = [
  fuzzTarget({
    name: "grpc-messages",
    decode: (input) => messagesIn(input, ""),
    declares: [],
    seeds: () => [
      concatBytes([
        Uint8Array.of(255),
        frameMessage(utf8("one")),
        frameMessage(new Uint8Array(0)),
        frameMessage(utf8("three")),
      ]),
      concatBytes([Uint8Array.of(2), frameMessage(utf8("in small parts"))]),
    ],
    dictionary: [Uint8Array.of(0, 0, 0x20, 0, 0), Uint8Array.of(0, 0xff, 0xff, 0xff, 0xff)],
  }),
  fuzzTarget({
    name: "grpc-compressed",
    // The limit for an unpacked message is fixed (2 MiB) and doesn't depend on the packed size.
    decode: (input) =>
      messagesIn(input, "gzip").map((message) => (message instanceof Uint8Array ? message.length : message)),
    declares: [],
    // zlib needs a buffer of 16 KiB even for a message of 25 bytes.
    externalPerByte: 1024,
    seeds: () => {
      const packed = new Uint8Array(gzipSync(utf8("text text text text")));
      const message = frameMessage(packed);
      message[0] = 1;
      return [concatBytes([Uint8Array.of(255), message]), concatBytes([Uint8Array.of(7), message, message])];
    },
  }),
  fuzzTarget({
    name: "http2-headers",
    // Blocks of one connection. Later blocks may refer to fields of earlier ones.
    decode: (input) => {
      const decoder = new HeaderDecoder();
      const blocks = chunksOf(input).map((block) => decoder.decode(block));
      return blocks.map((headers) => headers && Object.keys(headers).length);
    },
    declares: [],
    seeds: () => [
      concatBytes([Uint8Array.of(255), encodeHeaders({ ":status": 200, "grpc-status": "0" })]),
      concatBytes([Uint8Array.of(6), HUFFMAN_AUTHORITY, Uint8Array.of(0xbe), HUFFMAN_AUTHORITY]),
      concatBytes([Uint8Array.of(255), PLAIN_AUTHORITY, Uint8Array.of(0x83, 0x86, 0xbe, 0x3f, 0xe1, 0x1f)]),
    ],
    dictionary: [Uint8Array.of(0xbe), Uint8Array.of(0x40, 1, 0x61, 1, 0x62), Uint8Array.of(0x3f, 0xe1, 0x1f)],
  }),
];
