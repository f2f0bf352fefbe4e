/**
 * Compares this library with `node:http2`: small unary requests per processor second of the server, each over
 * one connection. Run it with `npm run bench:parts -- http2`.
 *
 * The servers run in processes of their own and take turns, so other work on the machine disturbs both alike.
 */
import { fork, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { createServer as createNodeServer, type ServerHttp2Stream } from "node:http2";
import { connect, createServer, type AddressInfo, type Server, type Socket } from "node:net";
import { ChunkPool, systemClock } from "@quorate/base";
import { Http2Connection } from "../src/http2/connection";
import {
  Flag,
  FRAME_HEAD_BYTES,
  FrameType,
  PREFACE,
  Setting,
  encodeUint32s,
  DEFAULT_WINDOW_BYTES,
  WINDOW_BYTES_MAX,
  writeFrameHead,
} from "../src/http2/frames";
import type { Http2Stream } from "../src/http2/stream";

const IMPLEMENTATIONS = ["node:http2", "@quorate/grpc"] as const;
type Implementation = (typeof IMPLEMENTATIONS)[number];

const IN_FLIGHT = 64;
const MESSAGE_BYTES = 64;
const WARM_UP_REQUESTS = 20_000;
const ROUND_REQUESTS = 10_000;
const ROUNDS = 7;

const RESPONSE_HEADERS = { ":status": 200, "content-type": "application/grpc" };
const TRAILERS = { "grpc-status": "0" };
const REQUEST_HEADERS = {
  ":method": "POST",
  ":scheme": "http",
  ":path": "/etcdserverpb.KV/Range",
  ":authority": "127.0.0.1:2379",
  "content-type": "application/grpc",
  "user-agent": "grpc-go/1.71.1",
  te: "trailers",
};
/** The number that HPACK gives to the newest field a client has sent (RFC 7541, section 2.3.3). */
const NEWEST_FIELD = 62;
/** {@link REQUEST_HEADERS} in all requests but the first: a byte for each field. */
const INDEXED_HEADERS = Buffer.from(
  Object.keys(REQUEST_HEADERS)
    .map((_name, age) => 0x80 | (NEWEST_FIELD + age))
    .reverse(),
);

/** Answers each request with a message of the same size, then with trailers, as a gRPC server does. */
const SERVERS: Readonly<Record<Implementation, () => Server>> = {
  "node:http2": () =>
    createNodeServer().on("stream", (stream: ServerHttp2Stream) => {
      stream.on("wantTrailers", () => stream.sendTrailers(TRAILERS));
      stream.on("data", (message: Buffer) => {
        stream.respond(RESPONSE_HEADERS, { waitForTrailers: true });
        stream.end(message);
      });
    }),
  "@quorate/grpc": () => {
    const chunks = new ChunkPool();
    const options = {
      streamWindowBytes: 1024 * 1024,
      connectionWindowBytes: 4 * 1024 * 1024,
      resets: { burst: 100, perSecond: 100 },
      streamsMax: 1000,
      headersMs: 60_000,
    };
    return createServer({ noDelay: true }, (socket) => {
      const connection = new Http2Connection(options, { socket, clock: systemClock, chunks });
      connection.on("stream", (stream: Http2Stream) => {
        stream.on("wantTrailers", () => stream.sendTrailers(TRAILERS));
        stream.on("data", (message: Buffer) => {
          stream.respond(RESPONSE_HEADERS);
          stream.end(message);
        });
      });
    });
  },
};

/** Reports its port, then its processor time in microseconds whenever it is asked. */
async function serve(implementation: Implementation): Promise<void> {
  const server = SERVERS[implementation]().listen(0, "127.0.0.1");
  await once(server, "listening");
  process.on("message", () => {
    const { user, system } = process.cpuUsage();
    process.send?.(user + system);
  });
  process.once("disconnect", () => process.exit());
  process.send?.((server.address() as AddressInfo).port);
}

function frame(type: number, flags: number, stream: number, payload: Uint8Array): Buffer {
  const bytes = Buffer.alloc(FRAME_HEAD_BYTES + payload.length);
  writeFrameHead(bytes, 0, payload.length, type, flags, stream);
  bytes.set(payload, FRAME_HEAD_BYTES);
  return bytes;
}

/**
 * Sends prepared frames and only counts what comes back. Node's client would need more time than the servers.
 * Its headers are indexed after the first request, as those of gRPC clients are.
 */
class Client {
  readonly #socket: Socket;
  readonly #message = Buffer.alloc(MESSAGE_BYTES, 1);
  #headers: Buffer;
  #nextStream = 1;
  #received: Buffer = Buffer.alloc(0);
  #unsent = 0;
  #pending = 0;
  #done: () => void = () => undefined;

  constructor(port: number) {
    const fields = Object.entries(REQUEST_HEADERS);
    this.#headers = Buffer.concat(
      fields.flatMap(([name, value]) => [
        Buffer.of(0x40, name.length),
        Buffer.from(name),
        Buffer.of(value.length),
        Buffer.from(value),
      ]),
    );
    this.#socket = connect({ port, host: "127.0.0.1", noDelay: true });
    this.#socket.on("data", (chunk: Buffer) => this.#read(chunk));
    const window = Buffer.concat([
      Buffer.of(0, Setting.INITIAL_WINDOW_SIZE),
      encodeUint32s(WINDOW_BYTES_MAX),
    ]);
    this.#socket.write(PREFACE);
    this.#socket.write(frame(FrameType.SETTINGS, 0, 0, window));
    this.#socket.write(
      frame(FrameType.WINDOW_UPDATE, 0, 0, encodeUint32s(WINDOW_BYTES_MAX - DEFAULT_WINDOW_BYTES)),
    );
  }

  async run(requests: number): Promise<void> {
    const done = new Promise<void>((resolve) => (this.#done = resolve));
    this.#unsent = this.#pending = requests;
    this.#send(IN_FLIGHT);
    await done;
  }

  close(): void {
    this.#socket.destroy();
  }

  #send(count: number): void {
    const frames: Buffer[] = [];
    for (let at = 0; at < count && this.#unsent > 0; at += 1) {
      this.#unsent -= 1;
      frames.push(frame(FrameType.HEADERS, Flag.END_HEADERS, this.#nextStream, this.#headers));
      frames.push(frame(FrameType.DATA, Flag.END_STREAM, this.#nextStream, this.#message));
      if (this.#nextStream === 1) this.#headers = INDEXED_HEADERS;
      this.#nextStream += 2;
    }
    if (frames.length > 0) this.#socket.write(Buffer.concat(frames));
  }

  #read(chunk: Buffer): void {
    const bytes = this.#received.length === 0 ? chunk : Buffer.concat([this.#received, chunk]);
    let at = 0;
    let responses = 0;
    while (bytes.length - at >= FRAME_HEAD_BYTES) {
      const end = at + FRAME_HEAD_BYTES + bytes.readUIntBE(at, 3);
      if (end > bytes.length) break;
      const type = bytes[at + 3];
      const flags = bytes[at + 4]!;
      if (type === FrameType.GOAWAY) throw new TypeError(`The server ended the connection`);
      if (type === FrameType.SETTINGS && (flags & Flag.ACK) === 0)
        this.#socket.write(frame(FrameType.SETTINGS, Flag.ACK, 0, Buffer.alloc(0)));
      if (type === FrameType.HEADERS && (flags & Flag.END_STREAM) !== 0) responses += 1;
      at = end;
    }
    this.#received = bytes.subarray(at);
    this.#pending -= responses;
    if (this.#pending === 0) this.#done();
    else this.#send(responses);
  }
}

async function responseOf(server: ChildProcess): Promise<number> {
  const [response] = (await once(server, "message")) as [number];
  return response;
}

function processorTime(server: ChildProcess): Promise<number> {
  server.send("processor time");
  return responseOf(server);
}

function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)]!;
}

async function main(): Promise<void> {
  const runs = await Promise.all(
    IMPLEMENTATIONS.map(async (name) => {
      const server = fork(__filename, [name]);
      return { name, server, client: new Client(await responseOf(server)), perSecond: [] as number[] };
    }),
  );
  for (const { client } of runs) await client.run(WARM_UP_REQUESTS);
  for (let round = 0; round < ROUNDS; round += 1) {
    for (const { server, client, perSecond } of runs) {
      const before = await processorTime(server);
      await client.run(ROUND_REQUESTS);
      perSecond.push((ROUND_REQUESTS * 1e6) / ((await processorTime(server)) - before));
    }
  }
  for (const { name, server, client, perSecond } of runs) {
    console.log(`${name}: ${Math.round(median(perSecond))} requests per processor second`);
    client.close();
    server.disconnect();
  }
  const [node, own] = runs.map(({ perSecond }) => perSecond);
  const ratios = own!.map((value, round) => value / node![round]!);
  const [least, most] = [Math.min(...ratios), Math.max(...ratios)].map((ratio) => ratio.toFixed(2));
  console.log(`ratio: ${median(ratios).toFixed(2)} (${least} to ${most} in ${ROUNDS} rounds)`);
}

const implementation = IMPLEMENTATIONS.find((name) => name === process.argv[2]);
void (implementation === undefined ? main() : serve(implementation));
