import { createHash } from "node:crypto";
import { Duplex } from "node:stream";
import { ChunkPool, concatBytes, readUint32, utf8, VirtualTime } from "@quorate/base";
import { BackupCorruptError, BackupFormatError, BackupKeyError } from "@quorate/backup";
import { encodeHeaders, Http2Connection, PREFACE, type Http2Stream } from "@quorate/grpc";
import { decodeData, encodeData } from "../../../../libs/backup/src/data-file";
import { frame } from "../../../../libs/grpc/testing/raw-client";
import type { AsyncFuzzTarget } from "../engine/async-fuzz";

const END_HEADERS = 4;
const END_STREAM = 1;
const SETTINGS = frame(4, 0, 0);
const REQUEST = encodeHeaders({ ":method": "POST", ":scheme": "http", ":path": "/", "content-length": "3" });
const LIMITS = {
  streamWindowBytes: 65_535,
  connectionWindowBytes: 65_535,
  resets: { burst: 100, perSecond: 1 },
  streamsMax: 10,
  headersMs: 1000,
};
const HEADER_TIME_MS = 2000;
const chunks = new ChunkPool();

/** Sends frames after the preface. The first byte is the size of the parts in which they arrive. */
async function responsesTo(input: Uint8Array): Promise<unknown> {
  const sent: Buffer[] = [];
  const socket = new Duplex({
    read: () => undefined,
    write: (chunk: Buffer, _encoding, done) => {
      sent.push(Buffer.from(chunk));
      done();
    },
  });
  const clock = new VirtualTime();
  const connection = new Http2Connection(LIMITS, { socket, clock, chunks });
  const events: string[] = [];
  connection.on("limit", (limit: string) => events.push(limit));
  connection.on("stream", (stream: Http2Stream, headers: object) => {
    events.push(Object.keys(headers).join());
    stream.on("data", (data: Buffer) => void stream.write(data));
    stream.on("end", () => stream.end());
    stream.respond({ ":status": 200 });
  });
  socket.emit("data", Buffer.concat([PREFACE, SETTINGS]));
  const size = 64 * (1 + (input[0] ?? 0));
  for (let at = 1; at < input.length && !connection.destroyed; at += size)
    socket.emit("data", Buffer.from(input.subarray(at, at + size)));
  await new Promise((resolve) => setImmediate(resolve));
  clock.advance(HEADER_TIME_MS);
  const isAlive = !connection.destroyed;
  connection.destroy();
  if (connection.streamCount > 0) throw new Error("It keeps streams after its end");
  const responses = `${isAlive} ${[...new Set(events)].join()} ${frameTypesIn(Buffer.concat(sent))}`;
  return responses;
}

/** The types of the last frames, which show how the connection has reacted. */
function frameTypesIn(sent: Buffer): string {
  const types: number[] = [];
  for (let at = 0; at + 9 <= sent.length; at += 9 + sent.readUIntBE(at, 3)) types.push(sent[at + 3]!);
  return types.slice(-4).join();
}

const BACKUP = "full-20260131T120000Z-12-00c0ffee";
const FRAME_HEAD_BYTES = 9;
const HASH_BYTES = 32;

/** Returns a data file without the hashes that chain its frames. Mutations could never repair these. */
async function unchained(texts: readonly string[]): Promise<Uint8Array> {
  async function* content(): AsyncGenerator<Uint8Array> {
    for (const text of texts) yield await Promise.resolve(utf8(text));
  }
  const parts: Uint8Array[] = [];
  for await (const part of encodeData({ id: BACKUP, key: undefined }, content()))
    parts.push(parts.length === 0 ? part : part.subarray(0, -HASH_BYTES));
  return concatBytes(parts);
}

function chained(input: Uint8Array, headBytes: number): Uint8Array {
  const head = input.subarray(0, headBytes);
  const parts = [head];
  let chain = createHash("sha256").update(head).digest();
  for (let at = headBytes; at + FRAME_HEAD_BYTES <= input.length;) {
    const end = at + FRAME_HEAD_BYTES + readUint32(input, at + 5);
    const part = input.subarray(at, end);
    chain = createHash("sha256").update(chain).update(part).digest();
    parts.push(part, chain);
    at = end;
  }
  return concatBytes(parts);
}

const BACKUP_HEAD_BYTES = 9 + 2 + 32 + 1 + BACKUP.length;

async function chunksOf(input: Uint8Array): Promise<unknown> {
  async function* content(): AsyncGenerator<Uint8Array> {
    yield await Promise.resolve(chained(input, BACKUP_HEAD_BYTES));
  }
  const sizes: number[] = [];
  for await (const chunk of decodeData({ id: BACKUP, key: undefined }, content())) sizes.push(chunk.length);
  return sizes;
}

export const streamTargets: readonly AsyncFuzzTarget[] = [
  {
    name: "http2-connection",
    decode: responsesTo,
    declares: [],
    seeds: () =>
      Promise.resolve([
        concatBytes([
          Uint8Array.of(255),
          frame(1, END_HEADERS, 1, REQUEST),
          frame(0, END_STREAM, 1, "abc"),
          frame(6, 0, 0, "12345678"),
        ]),
        concatBytes([
          Uint8Array.of(0),
          frame(1, 0, 1, REQUEST.subarray(0, 9)),
          frame(9, END_HEADERS, 1, REQUEST.subarray(9)),
          frame(8, 0, 0, Uint8Array.of(0, 0, 1, 0)),
          frame(3, 0, 1, Uint8Array.of(0, 0, 0, 8)),
        ]),
      ]),
    dictionary: Array.from({ length: 11 }, (_, type) => frame(type, 5, 1, REQUEST)),
  },
  {
    name: "backup-data",
    decode: chunksOf,
    declares: [BackupCorruptError, BackupFormatError, BackupKeyError],
    seeds: async () => [await unchained(["one", "", "three"]), await unchained([])],
  },
];
