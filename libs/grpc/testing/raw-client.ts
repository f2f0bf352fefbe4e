import { once } from "node:events";
import { Duplex } from "node:stream";
import { ChunkPool, VirtualTime } from "@quorate/base";
import { Http2Connection, type Http2ConnectionOptions } from "../src/http2/connection";
import { ErrorCode, Flag, FRAME_HEAD_BYTES, FrameType, PREFACE, writeFrameHead } from "../src/http2/frames";
import type { Http2Stream } from "../src/http2/stream";

const LIMITS: Http2ConnectionOptions = {
  streamWindowBytes: 100_000,
  connectionWindowBytes: 200_000,
  resets: { burst: 20, perSecond: 1 },
  streamsMax: 100,
  headersMs: 10_000,
};

export type HeaderFields = readonly (readonly [name: string, value: string])[];

export const GET: HeaderFields = [
  [":method", "GET"],
  [":scheme", "http"],
  [":path", "/"],
];
export const POST: HeaderFields = [[":method", "POST"], ...GET.slice(1)];

export function frame(
  type: number,
  flags: number,
  stream: number,
  payload: Uint8Array | string = "",
): Buffer {
  const content = Buffer.from(payload as string);
  const bytes = Buffer.alloc(FRAME_HEAD_BYTES + content.length);
  writeFrameHead(bytes, 0, content.length, type, flags, stream);
  bytes.set(content, FRAME_HEAD_BYTES);
  return bytes;
}

/**
 * Encodes fields as literals, also those that no client library would send. Names and values have up to 126
 * bytes.
 */
export function fieldBlock(fields: HeaderFields, isIndexed = false): Buffer {
  const strings = (text: string): Buffer[] => [Buffer.of(text.length), Buffer.from(text, "latin1")];
  const first = Buffer.of(isIndexed ? 0x40 : 0);
  return Buffer.concat(fields.flatMap(([name, value]) => [first, ...strings(name), ...strings(value)]));
}

/** The client's end of a connection without a socket, for frames that no client library would send. */
export class RawClient {
  readonly time = new VirtualTime();
  readonly connection: Http2Connection;
  readonly #socket: Duplex;
  #received = Buffer.alloc(0);

  /** @param serve Handles each request. */
  constructor(
    serve: (stream: Http2Stream, headers: Record<string, string>) => void = () => undefined,
    limits: Partial<Http2ConnectionOptions> = {},
  ) {
    this.#socket = new Duplex({
      read: () => undefined,
      write: (chunk: Buffer, _encoding, done) => {
        this.#received = Buffer.concat([this.#received, chunk]);
        done();
      },
    });
    this.#socket.on("finish", () => this.#socket.destroy()); // the client closes its side, too
    const dependencies = { socket: this.#socket, clock: this.time, chunks: new ChunkPool() };
    this.connection = new Http2Connection({ ...LIMITS, ...limits }, dependencies);
    this.connection.on("stream", serve);
  }

  /**
   * Sends the preface, empty settings and `frames`.
   *
   * @returns What the server answers, without the response to the settings.
   */
  async begin(...frames: readonly Buffer[]): Promise<string[]> {
    const responses = await this.send(PREFACE, frame(FrameType.SETTINGS, 0, 0), ...frames);
    return responses.filter(
      (response) => !response.startsWith("SETTINGS") && response !== "WINDOW_UPDATE 0 134465",
    );
  }

  /** @returns A line for each frame that the server answers: type, stream, and what else matters. */
  async send(...bytes: readonly Buffer[]): Promise<string[]> {
    this.#socket.emit("data", Buffer.concat(bytes));
    return this.received();
  }

  /** @returns The frames since the last call. */
  async received(): Promise<string[]> {
    await new Promise((resolve) => setImmediate(resolve));
    const frames: string[] = [];
    let offset = 0;
    for (; offset < this.#received.length; offset += FRAME_HEAD_BYTES + this.#received.readUIntBE(offset, 3))
      frames.push(describeFrame(this.#received.subarray(offset)));
    this.#received = Buffer.alloc(0);
    return frames;
  }

  async closed(): Promise<void> {
    if (!this.connection.destroyed) await once(this.connection, "close");
  }
}

function describeFrame(bytes: Buffer): string {
  const payload = bytes.subarray(FRAME_HEAD_BYTES, FRAME_HEAD_BYTES + bytes.readUIntBE(0, 3));
  const type = bytes[3]!;
  const flags = bytes[4]!;
  const stream = bytes.readUInt32BE(5);
  const name = nameOf(FrameType, type);
  const end = (flags & Flag.END_STREAM) === 0 ? "" : " end";
  const ack = (flags & Flag.ACK) === 0 ? "" : " ack";
  switch (type) {
    case FrameType.DATA:
      return `${name} ${stream} ${payload.length}${end}`;
    case FrameType.HEADERS: {
      const [, status = payload.includes(0x88) ? "200" : "trailers"] =
        /:status.(\d+)/.exec(payload.toString("latin1")) ?? [];
      return `${name} ${stream} ${status}${end}`;
    }
    case FrameType.RST_STREAM:
      return `${name} ${stream} ${nameOf(ErrorCode, payload.readUInt32BE(0))}`;
    case FrameType.GOAWAY:
      return `${name} ${payload.readUInt32BE(0)} ${nameOf(ErrorCode, payload.readUInt32BE(4))}`;
    case FrameType.WINDOW_UPDATE:
      return `${name} ${stream} ${payload.readUInt32BE(0)}`;
    case FrameType.PING:
      return `${name} ${payload.toString("latin1")}${ack}`;
    default:
      return `${name} ${stream}${ack}`;
  }
}

function nameOf(names: Readonly<Record<string, number>>, value: number): string {
  return Object.keys(names).find((name) => names[name] === value) ?? `${value}`;
}
