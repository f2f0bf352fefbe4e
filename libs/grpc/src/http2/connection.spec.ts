import { once } from "node:events";
import { connect, type ClientHttp2Session, type ClientHttp2Stream } from "node:http2";
import { createServer, type AddressInfo, type Server } from "node:net";
import { ChunkPool, systemClock } from "@quorate/base";
import * as fc from "fast-check";
import { Http2Connection } from "./connection";
import { ErrorCode, Flag, FrameType, PREFACE, encodeUint32s } from "./frames";
import type { Http2Stream } from "./stream";
import { fieldBlock, frame, POST, RawClient } from "../../testing/raw-client";

const HEADERS = { ":status": 200 };
const RESETS = { burst: 20, perSecond: 1 };
const WIDE = { streamsMax: 1000, headersMs: 60_000 };

// Over real sockets with Node's client; frames that it would never send come from a RawClient.
describe("Http2Connection", () => {
  let server: Server;
  let port = 0;
  let served: (stream: Http2Stream) => void;
  const connections: Http2Connection[] = [];

  beforeAll(async () => {
    server = createServer({ noDelay: true }, (socket) => {
      const options = { streamWindowBytes: 100_000, connectionWindowBytes: 200_000, resets: RESETS, ...WIDE };
      const connection = new Http2Connection(options, {
        socket,
        clock: systemClock,
        chunks: new ChunkPool(),
      });
      connection.on("stream", (stream: Http2Stream) => served(stream));
      connections.push(connection);
    }).listen(0, "127.0.0.1");
    await once(server, "listening");
    port = (server.address() as AddressInfo).port;
  });

  afterEach(() => {
    for (const connection of connections.splice(0)) connection.destroy();
  });

  afterAll(() => server.close());

  /** Answers a request with its own body. */
  function echo(stream: Http2Stream): void {
    const chunks: Buffer[] = [];
    stream.on("wantTrailers", () => stream.sendTrailers({ "x-bytes": `${Buffer.concat(chunks).length}` }));
    stream.on("data", (chunk: Buffer) => chunks.push(Buffer.from(chunk)));
    stream.on("end", () => {
      stream.respond(HEADERS);
      stream.end(Buffer.concat(chunks));
    });
  }

  async function responseOf(stream: ClientHttp2Stream): Promise<Buffer> {
    const chunks: Buffer[] = [];
    stream.on("data", (chunk: Buffer) => chunks.push(chunk));
    await once(stream, "end");
    return Buffer.concat(chunks);
  }

  function client(settings: { initialWindowSize?: number } = {}): ClientHttp2Session {
    const session = connect(`http://127.0.0.1:${port}`, { settings });
    session.on("error", () => undefined);
    return session;
  }

  it("serves concurrent streams of any size with any window", async () => {
    served = echo;
    await fc.assert(
      fc.property(
        fc.array(fc.nat({ max: 400_000 }), { minLength: 1, maxLength: 8 }),
        fc.constantFrom(1, 1000, 65_535, 10_000_000),
        async (sizes, initialWindowSize) => {
          const session = client({ initialWindowSize });
          const small = initialWindowSize === 1; // one frame for each byte is slow
          const sent = sizes.map((size, at) => Buffer.alloc(small ? size % 50 : size, at + 1));
          const responses = sent.map((bytes) => {
            const stream = session.request({ ":method": "POST" });
            stream.end(bytes);
            return responseOf(stream);
          });
          expect(
            (await Promise.all(responses)).map((response, at) => response.equals(sent[at]!)),
          ).not.toContain(false);
          session.destroy();
        },
      ),
      { numRuns: 25 },
    );
  }, 60_000);

  it("ends a response without trailers if nothing listens for them", async () => {
    served = (stream) => {
      stream.respond(HEADERS);
      stream.end(Buffer.from("all"));
    };
    const session = client();
    const stream = session.request({ ":method": "GET" });
    const closed = once(stream, "close");
    expect(String(await responseOf(stream))).toBe("all");
    await closed;
    expect(stream.rstCode).toBe(ErrorCode.NO_ERROR);
    session.destroy();
  });

  it("writes headers of any length that Node's client can read", async () => {
    // A length up to 126 takes one byte, one up to 254 two.
    const lengths = [0, 1, 125, 126, 127, 128, 129, 253, 254, 255, 256, 383, 384];
    const sent = Object.fromEntries(
      lengths.flatMap((length) => [
        [`x-value-${length}`, "v".repeat(length)],
        ["x".repeat(length + 1), `${length}`],
      ]),
    );
    served = (stream) => {
      stream.respond({ ...HEADERS, ...sent });
      stream.end();
    };
    const session = client();
    const [headers] = (await once(session.request({ ":method": "GET" }), "response")) as [object];
    expect(headers).toMatchObject({ ":status": 200, ...sent });
    session.destroy();
  });

  it("pauses a writer while the client doesn't read", async () => {
    let writes = 0;
    served = (stream) => {
      stream.on("wantTrailers", () => stream.sendTrailers({}));
      stream.respond(HEADERS);
      const write = (): void => {
        while (writes < 100) {
          writes += 1;
          if (!stream.write(Buffer.alloc(50_000, writes))) return;
        }
        stream.end();
      };
      stream.on("drain", write);
      write();
    };
    const session = client();
    const stream = session.request({ ":method": "POST" });
    await once(stream, "response");
    expect(writes).toBeLessThan(100);
    expect(await responseOf(stream)).toHaveLength(100 * 50_000);
    session.destroy();
  });

  it.each([3000, 16_000, 18_000, 40_000])(
    "doesn't release a payload of %d bytes before the socket has written it",
    async (bytes) => {
      const count = Math.ceil(12_000_000 / bytes); // more than the sockets hold
      served = (stream) => {
        stream.on("wantTrailers", () => stream.sendTrailers({}));
        stream.respond(HEADERS);
        const memory = Buffer.alloc(bytes);
        const write = (number: number): void => {
          if (number === count) return stream.end();
          stream.write(memory.fill(number), () => write(number + 1));
        };
        write(0);
      };
      const session = client({ initialWindowSize: 2 ** 30 });
      session.once("connect", () => session.setLocalWindowSize(2 ** 30));
      const response = await responseOf(session.request({ ":method": "POST" }, { endStream: true }));
      const spoilt = Array.from({ length: count }, (_, number) =>
        response.subarray(number * bytes, (number + 1) * bytes).equals(Buffer.alloc(bytes, number)),
      ).indexOf(false);
      expect(spoilt).toBe(-1);
      session.destroy();
    },
  );

  it("stops the client while a stream is paused", async () => {
    const arrived = new Promise<Http2Stream>((resolve) => (served = (stream) => resolve(stream.pause())));
    const session = client();
    const stream = session.request({ ":method": "POST" });
    stream.on("error", () => undefined);
    stream.write(Buffer.alloc(1_000_000));
    const call = await arrived;
    let bytes = 0;
    call.on("data", (chunk: Buffer) => (bytes += chunk.length));
    await new Promise<void>((resolve) => session.ping(() => resolve()));
    expect(bytes).toBe(0);
    const all = new Promise<void>((resolve) => call.on("data", () => bytes === 1_000_000 && resolve()));
    call.resume();
    await all;
    session.destroy();
  });

  it.each<[string, (stream: ClientHttp2Stream, session: ClientHttp2Session) => void]>([
    ["it", (stream) => stream.close(ErrorCode.CANCEL)],
    ["the connection", (_stream, session) => session.destroy()],
  ])("closes a stream when the client closes %s", async (_what, leave) => {
    const arrived = new Promise<Http2Stream>((resolve) => (served = resolve));
    const session = client();
    const stream = session.request({ ":method": "POST" }, { endStream: false });
    stream.on("error", () => undefined);
    const call = await arrived;
    const closed = once(call, "close");
    leave(stream, session);
    await closed;
    expect(call.closed).toBe(true);
    const sent = new Promise((resolve) => void call.write(Buffer.from("too late"), resolve));
    call.end();
    await sent;
    expect(call.writableLength).toBe(0);
    session.destroy();
  });

  it("lets open streams end after GOAWAY, then closes the connection", async () => {
    const arrived = new Promise<Http2Stream>((resolve) => (served = resolve));
    const session = client();
    const stream = session.request({ ":method": "POST" });
    stream.end();
    const call = await arrived;
    const [connection] = connections;
    const goaway = once(session, "goaway");
    connection!.close();
    await goaway;
    call.on("wantTrailers", () => call.sendTrailers({}));
    call.respond(HEADERS);
    call.end(Buffer.from("last words"));
    expect(String(await responseOf(stream))).toBe("last words");
    await once(session, "close");
  });

  const request = frame(FrameType.HEADERS, Flag.END_HEADERS, 1, fieldBlock(POST));
  const many = (...of: readonly Buffer[]): Buffer[] =>
    Array(RESETS.burst + 5)
      .fill(of)
      .flat() as Buffer[];

  it.each<[string, Buffer[]]>([
    [
      "resets",
      many(request, frame(FrameType.RST_STREAM, 0, 1, encodeUint32s(ErrorCode.CANCEL))).map((one, at) => {
        const numbered = Buffer.from(one);
        numbered.writeUInt32BE(2 * Math.floor(at / 2) + 1, 5);
        return numbered;
      }),
    ],
    ["settings", many(frame(FrameType.SETTINGS, 0, 0))],
    ["pings", many(frame(FrameType.PING, 0, 0, "12345678"))],
    ["empty data", [request, ...many(frame(FrameType.DATA, 0, 1))]],
    ["padding without data", [request, ...many(frame(FrameType.DATA, Flag.PADDED, 1, Buffer.of(0)))]],
    ["data on a closed stream", [request, ...many(frame(FrameType.DATA, Flag.END_STREAM, 1))]],
    [
      "headers without an end",
      [
        frame(FrameType.HEADERS, 0, 1),
        ...Array.from({ length: 30_000 }, () => frame(FrameType.CONTINUATION, 0, 1)),
      ],
    ],
  ])("disconnects a client that sends too many %s", async (_what, frames) => {
    const client = new RawClient(undefined, { resets: RESETS });
    expect((await client.begin(...frames)).at(-1)).toMatch(/^GOAWAY \d+ ENHANCE_YOUR_CALM$/);
  });

  const HEADERS_MS = 1000;

  it.each<[string, Buffer[]]>([
    ["its first settings", [PREFACE]],
    ["the rest of a frame", [PREFACE, frame(FrameType.SETTINGS, 0, 0), request.subarray(0, 12)]],
    ["the rest of the headers", [PREFACE, frame(FrameType.SETTINGS, 0, 0), frame(FrameType.HEADERS, 0, 1)]],
  ])("disconnects a client that doesn't send %s in time", async (_what, frames) => {
    const client = new RawClient(undefined, { headersMs: HEADERS_MS });
    const limits: string[] = [];
    client.connection.on("limit", (limit: string) => limits.push(limit));
    await client.send(...frames);
    client.time.advance(HEADERS_MS - 1);
    expect(await client.received()).toEqual([]);
    client.time.advance(1);
    expect(await client.received()).toEqual(["GOAWAY 0 ENHANCE_YOUR_CALM"]);
    expect(limits).toEqual(["header-time"]);
  });

  it("keeps a client that is silent between requests, or whose frames come in pieces", async () => {
    const client = new RawClient((stream) => stream.respond(HEADERS), { headersMs: HEADERS_MS });
    await client.begin();
    const numbered = (id: number): Buffer =>
      frame(FrameType.HEADERS, Flag.END_HEADERS | Flag.END_STREAM, id, fieldBlock(POST));
    await client.send(numbered(1).subarray(0, 12));
    for (const id of [1, 3, 5]) {
      client.time.advance(HEADERS_MS * 0.9);
      await client.send(numbered(id).subarray(12), numbered(id + 2).subarray(0, 12));
    }
    await client.send(numbered(7).subarray(12));
    client.time.advance(10 * HEADERS_MS);
    expect(client.connection.destroyed).toBe(false);
  });

  it("refuses more open requests than the limit, and tells the client so before", async () => {
    const client = new RawClient((stream) => stream.respond(HEADERS), { streamsMax: 2 });
    const open = [1, 3, 5].map((id) => frame(FrameType.HEADERS, Flag.END_HEADERS, id, fieldBlock(POST)));
    expect(await client.begin(...open)).toEqual([
      "HEADERS 1 200",
      "HEADERS 3 200",
      "RST_STREAM 5 REFUSED_STREAM",
    ]);
    const reset = frame(FrameType.RST_STREAM, 0, 1, encodeUint32s(ErrorCode.CANCEL));
    const next = frame(FrameType.HEADERS, Flag.END_HEADERS, 7, fieldBlock(POST));
    expect(await client.send(reset, next)).toEqual(["HEADERS 7 200"]);
    const session = connect(`http://127.0.0.1:${port}`);
    await once(session, "remoteSettings");
    expect(session.remoteSettings.maxConcurrentStreams).toBe(WIDE.streamsMax);
    session.destroy();
  });

  it("disconnects a client that exceeds the window of the connection", async () => {
    const client = new RawClient((stream) => void stream.pause());
    const data = [1, 3, 5].flatMap((stream) => [
      frame(FrameType.HEADERS, Flag.END_HEADERS, stream, fieldBlock(POST)),
      ...Array.from({ length: 6 }, () => frame(FrameType.DATA, 0, stream, Buffer.alloc(16_384))),
    ]);
    expect((await client.begin(...data)).at(-1)).toBe("GOAWAY 5 FLOW_CONTROL_ERROR");
  });
});
