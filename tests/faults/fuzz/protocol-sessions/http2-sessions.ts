import { gzipSync } from "node:zlib";
import { randomChance, randomInteger, randomPick, type Prng } from "@quorate/base";
import { frameMessage } from "@quorate/grpc";
import { bodyOf, UNARY, watchMessages } from "../hostile/hostile-requests";
import { JSON_PATHS, ODD_HEADERS, ODD_PATHS } from "./http1-sessions";
import { jsonText } from "./json-texts";
import { latin1, mostly, times, type Session } from "./session";

const DATA = 0;
const HEADERS = 1;
const SETTINGS = 4;
const CONTINUATION = 9;
const END_STREAM = 1;
const END_HEADERS = 4;
const FRAME_BYTES = 16_384;
const NUMBERS = [0, 1, 5, 16_384, 2 ** 24, 2 ** 31 - 1, 2 ** 32 - 1];

/** Draws calls of gRPC and requests in JSON, with any other frames between their frames. */
export function http2Session(prng: Prng): Session {
  let stream = -1;
  const frames = times(prng, 8, () =>
    request(prng, (stream += mostly(prng, 2, [0, 1, 2 ** 20], 0.02))),
  ).flat();
  return [
    latin1("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
    frame(SETTINGS, 0, 0, Buffer.alloc(0)),
    ...frames.flatMap((next) =>
      randomChance(prng, 2 / (frames.length + 20)) ? [oddFrame(prng, stream), next] : [next],
    ),
  ];
}

function request(prng: Prng, stream: number): Buffer[] {
  const { path, body, headers } = randomChance(prng, 0.7) ? grpcCall(prng) : jsonCall(prng);
  const block = Buffer.concat(
    [
      [":method", mostly(prng, "POST", ["GET", "HEAD", "CONNECT"], 0.05)],
      [":scheme", "http"],
      [":path", mostly(prng, path, ODD_PATHS, 0.05)],
      [":authority", "127.0.0.1"],
      ...headers,
      ...(randomChance(prng, 0.2) ? [randomPick(prng, ODD_HEADERS)] : []),
    ].map(([name, value]) =>
      Buffer.concat([Buffer.of(mostly(prng, 0, [0x10, 0x40])), literal(name!), literal(value!)]),
    ),
  );
  const blocks = pieces(block, mostly(prng, FRAME_BYTES, [Math.ceil(block.length / 5)], 0.1));
  const data = pieces(body, Math.min(FRAME_BYTES, mostly(prng, FRAME_BYTES, [Math.ceil(body.length / 50)])));
  return [
    ...blocks.map((part, at) =>
      frame(at === 0 ? HEADERS : CONTINUATION, at === blocks.length - 1 ? END_HEADERS : 0, stream, part),
    ),
    ...data.map((part) => frame(DATA, 0, stream, part)),
    ...(randomChance(prng, 0.85) ? [frame(DATA, END_STREAM, stream, Buffer.alloc(0))] : []),
  ];
}

interface Call {
  readonly path: string;
  readonly body: Uint8Array;
  readonly headers: readonly (readonly [string, string])[];
}

function grpcCall(prng: Prng): Call {
  const headers = [["content-type", "application/grpc"] as const];
  if (randomChance(prng, 0.2))
    return {
      path: "/etcdserverpb.Watch/Watch",
      body: Buffer.concat(watchMessages(prng).map(frameMessage)),
      headers,
    };
  const { path, type } = randomPick(prng, UNARY);
  if (randomChance(prng, 0.98)) return { path, body: frameMessage(bodyOf(type, prng)), headers };
  // A few KiB that become up to a million empty entries.
  const body = frameMessage(gzipSync(Buffer.alloc(2 ** randomInteger(prng, 10, 21), Buffer.of(0x0a, 0))));
  body[0] = 1;
  return { path, body, headers: [...headers, ["grpc-encoding", "gzip"]] };
}

function jsonCall(prng: Prng): Call {
  return { path: randomPick(prng, JSON_PATHS), body: latin1(jsonText(prng).slice(0, 60_000)), headers: [] };
}

/** Its payload has the length that its type demands, in most cases. */
function oddFrame(prng: Prng, lastStream: number): Buffer {
  const type = randomInteger(prng, 0, 10);
  const payload = Buffer.alloc(8);
  payload.writeUInt32BE(randomPick(prng, NUMBERS));
  if (type === SETTINGS) payload.copyWithin(2, 0, 4).writeUInt16BE(randomInteger(prng, 0, 8));
  const length = mostly(prng, [3, 3, 5, 4, 6, 4, 8, 8, 4, 3, 8][type]!, [0, 1, 7]);
  const stream = mostly(
    prng,
    [SETTINGS, 6, 7].includes(type) ? 0 : 1,
    [0, 2, lastStream, lastStream + 2],
    0.4,
  );
  return frame(type, mostly(prng, 0, [1, 4, 8, 0x20, 0xff], 0.3), stream, payload.subarray(0, length));
}

function frame(type: number, flags: number, stream: number, payload: Uint8Array): Buffer {
  const head = Buffer.of(0, 0, 0, type, flags, 0, 0, 0, 0);
  head.writeUIntBE(payload.length, 0, 3);
  head.writeUInt32BE(stream >>> 0, 5);
  return Buffer.concat([head, payload]);
}

/** A string without Huffman's code (RFC 7541, section 5.2). */
function literal(text: string): Buffer {
  const length = [Math.min(text.length, 127)];
  for (let rest = text.length - 127; rest >= 0; rest = rest < 128 ? -1 : rest >> 7)
    length.push(rest < 128 ? rest : 128 | (rest & 127));
  return Buffer.concat([Buffer.from(length), latin1(text)]);
}

function pieces(bytes: Uint8Array, size: number): Uint8Array[] {
  return Array.from({ length: bytes.length === 0 ? 0 : Math.ceil(bytes.length / size) }, (_, at) =>
    bytes.subarray(at * size, (at + 1) * size),
  );
}
