import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { createServer, type Http2Session, type ServerHttp2Stream, type Settings } from "node:http2";
import {
  connect,
  createServer as createTcpServer,
  type AddressInfo,
  type Server,
  type Socket,
} from "node:net";
import { VirtualTime } from "@quorate/base";
import { GrpcConnection } from "./client-connection";
import { frameMessage } from "./messages";
import { GrpcCode, type GrpcStatus } from "./status";
import { Flag, FRAME_HEAD_BYTES, FrameType, encodeUint32s, writeFrameHead } from "./http2/frames";
import { FrameReader } from "./http2/frame-reader";
import { encodeHeaders } from "./http2/header-encoder";

// Method: the server is Node's, which checks the rules of HTTP/2 strictly.

const MIB = 1024 * 1024;
let cleanUp: DisposableStack;
beforeEach(() => void (cleanUp = new DisposableStack()));
afterEach(() => cleanUp.dispose());

async function connectTo(server: Server, clock = new VirtualTime()): Promise<GrpcConnection> {
  cleanUp.defer(() => server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const target = { host: "127.0.0.1", port: (server.address() as AddressInfo).port };
  const address = { text: "here", isTls: false, target };
  return cleanUp.use(await GrpcConnection.open(address, { tls: undefined, dialTimeoutMs: 10_000, clock }));
}

function serve(
  handle: (stream: ServerHttp2Stream, token: unknown) => unknown,
  settings: Settings = {},
): Promise<GrpcConnection> {
  const server = createServer({ settings, maxSessionMemory: 100 });
  server.on(
    "stream",
    (stream, headers) =>
      void handle(stream.on("error", () => undefined) as ServerHttp2Stream, headers["token"]),
  );
  return connectTo(server);
}

function frame(type: number, flags: number, stream: number, payload: Uint8Array): Buffer {
  const head = Buffer.alloc(FRAME_HEAD_BYTES);
  writeFrameHead(head, 0, payload.length, type, flags, stream);
  return Buffer.concat([head, payload]);
}

/**
 * A server that sends frames in orders which Node's doesn't. `respond` is called when the message of a
 * request has come.
 */
function serveFrames(respond: (socket: Socket) => unknown): Promise<GrpcConnection> {
  return connectTo(
    createTcpServer((socket) => {
      const ignore = (): void => undefined;
      const others = { headers: ignore, reset: ignore, settings: ignore, ping: ignore, windowUpdate: ignore };
      const reader = new FrameReader({
        ...others,
        data: (_stream, data) => data.length > 0 && respond(socket),
      });
      socket.on("error", ignore).on("data", (chunk: Buffer) => reader.read(chunk));
      socket.write(frame(FrameType.SETTINGS, 0, 0, Buffer.of()));
    }),
  );
}

function begin(stream: ServerHttp2Stream): ServerHttp2Stream {
  stream.respond({ "content-type": "application/grpc" }, { waitForTrailers: true });
  return stream.once("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
}

async function echo(stream: ServerHttp2Stream): Promise<void> {
  const chunks: Buffer[] = [];
  await once(
    stream.on("data", (chunk: Buffer) => chunks.push(chunk)),
    "end",
  );
  begin(stream).end(Buffer.concat(chunks));
}

function call(
  connection: GrpcConnection,
  request: Uint8Array,
  token?: string,
): Promise<GrpcStatus & { response: string }> {
  return new Promise((resolve) =>
    connection.call("/a.B/C", request, { timeoutMs: 10_000, token }, (status, bytes) =>
      resolve({ ...status, response: Buffer.from(bytes ?? []).toString("latin1") }),
    ),
  );
}

describe("a connection to a client address", () => {
  it.each([{}, { initialWindowSize: 1000 }, { maxConcurrentStreams: 2, headerTableSize: 0 }])(
    "carries messages larger than all windows, several at once, with the settings %j",
    async (settings) => {
      const connection = await serve(echo, settings);
      const requests = [0, 1, 16_379, 70_000, 1.5 * MIB, 5].map((bytes) => randomBytes(bytes));
      const results = await Promise.all(requests.map((request) => call(connection, request)));
      const outcomes = results.map(({ code, response }, at) => [
        code,
        response === requests[at]!.toString("latin1"),
      ]);
      expect(outcomes).toEqual(requests.map(() => [0, true]));
    },
  );

  it("sends a token that is longer than a frame", async () => {
    const connection = await serve((stream, token) =>
      begin(stream).end(frameMessage(Buffer.from(`${String(token).length}`))),
    );
    expect((await call(connection, Buffer.of(), "t".repeat(40_000))).response).toBe("40000");
  });

  it("stops the server while a stream is paused, serves other calls meanwhile, and loses nothing", async () => {
    const { promise: flooding, resolve } = Promise.withResolvers<ServerHttp2Stream>();
    const connection = await serve((stream) => {
      if (stream.id !== 1) return echo(stream);
      begin(stream);
      for (let count = 0; count < 40; count += 1) stream.write(frameMessage(Buffer.alloc(MIB / 8)));
      return resolve(stream.end());
    });
    let messages = 0;
    const ended = Promise.withResolvers<GrpcStatus>();
    const stream = connection.openStream("/a.B/C", undefined, {
      message: () => (messages += 1),
      ended: ended.resolve,
    });
    stream.pause();
    const flood = await flooding;
    expect((await call(connection, Buffer.alloc(3 * MIB))).code).toBe(0);
    expect([messages, flood.writableLength > 3 * MIB]).toEqual([0, true]);
    stream.resume();
    expect([(await ended.promise).code, messages]).toEqual([0, 40]);
  });

  it("tells the server of a cancelled stream, and answers its pings", async () => {
    const { promise: opened, resolve } = Promise.withResolvers<ServerHttp2Stream>();
    const connection = await serve(resolve);
    const ended = jest.fn();
    const stream = connection.openStream("/a.B/C", undefined, { message: jest.fn(), ended });
    const served = await opened;
    expect(await new Promise((pinged) => (served.session as Http2Session).ping(pinged))).toBeNull();
    stream.cancel();
    stream.cancel();
    await once(served, "close");
    expect([served.rstCode, ended.mock.calls.length, connection.isOpen]).toEqual([8, 1, true]);
  });

  it("finishes a call that a closing server has taken, and sends no more", async () => {
    const connection = await serve((stream) => {
      stream.session!.goaway();
      return echo(stream);
    });
    expect(await call(connection, Buffer.from("last"))).toMatchObject({ code: 0, response: "last" });
    expect(connection.isOpen).toBe(false);
    expect((await call(connection, Buffer.of())).code).toBe(GrpcCode.UNAVAILABLE);
  });

  it.each([
    ["resets the stream", (stream: ServerHttp2Stream) => stream.close(2)],
    ["ends the connection", (stream: ServerHttp2Stream) => stream.session!.destroy()],
  ])("reports a broken call if the server %s", async (_what, handle) => {
    const connection = await serve(handle, { maxConcurrentStreams: 1 });
    const broken = {
      code: GrpcCode.UNAVAILABLE,
      message: expect.stringContaining("broke before the answer came") as string,
    };
    expect(await Promise.all([1, 2].map(() => call(connection, Buffer.alloc(MIB))))).toMatchObject([
      broken,
      broken,
    ]);
  });

  it("names the address to a proxy, and reads its 503 as a reason to try again", async () => {
    const server = createServer();
    const asked = once(server, "stream");
    const connection = await connectTo(server);
    const responded = call(connection, Buffer.of());
    const [stream, headers] = (await asked) as [ServerHttp2Stream, Record<string, string>];
    stream.on("error", () => undefined).respond({ ":status": 503 });
    stream.end("no healthy upstream");
    expect(headers[":authority"]).toBe(`127.0.0.1:${(server.address() as AddressInfo).port}`);
    expect(await responded).toMatchObject({
      code: GrpcCode.UNAVAILABLE,
      message: "the server answers with HTTP status 503",
    });
  });

  it("tells that a call which the server has refused was not begun", async () => {
    const connection = await serve((stream) => stream.close(7));
    expect(await call(connection, Buffer.of())).toMatchObject({
      code: GrpcCode.UNAVAILABLE,
      wasNotSent: true,
    });
  });

  it("doesn't tell that of a call which a GOAWAY with the same code has let in", async () => {
    const connection = await serveFrames((socket) =>
      socket.write(frame(FrameType.GOAWAY, 0, 0, encodeUint32s(1, 7))),
    );
    expect(await call(connection, Buffer.of())).toMatchObject({
      code: GrpcCode.UNAVAILABLE,
      wasNotSent: false,
    });
  });

  it("delivers all messages of a paused stream whose server has answered and left", async () => {
    const data = frame(FrameType.DATA, 0, 1, frameMessage(Buffer.of(1)));
    const connection = await serveFrames((socket) =>
      socket.end(
        Buffer.concat([
          frame(FrameType.HEADERS, Flag.END_HEADERS, 1, encodeHeaders({ ":status": 200 })),
          ...[data, data, data],
          frame(
            FrameType.HEADERS,
            Flag.END_HEADERS | Flag.END_STREAM,
            1,
            encodeHeaders({ "grpc-status": "0" }),
          ),
        ]),
      ),
    );
    let messages = 0;
    const ended = Promise.withResolvers<GrpcStatus>();
    const stream = connection.openStream("/a.B/C", undefined, {
      message: () => (messages += 1),
      ended: ended.resolve,
    });
    stream.pause();
    stream.send(Buffer.of());
    expect([(await ended.promise).code, messages]).toEqual([0, 3]);
  });

  it("lets a slow call finish after a GOAWAY, although no ping is possible", async () => {
    const server = createServer();
    const asked = once(server, "stream");
    const clock = new VirtualTime();
    const connection = await connectTo(server, clock);
    const responded = call(connection, Buffer.of());
    const [stream] = (await asked) as [ServerHttp2Stream];
    stream.session!.goaway(0, stream.id);
    while (connection.isOpen) await new Promise(setImmediate);
    clock.advance(60_000);
    begin(stream).end();
    expect((await responded).code).toBe(0);
  });

  it("ends a call at its deadline if the server hangs", async () => {
    const connection = await serve(() => undefined);
    const status = await new Promise((resolve) =>
      connection.call("/a.B/C", Buffer.of(), { timeoutMs: 1 }, resolve),
    );
    expect(status).toMatchObject({ code: GrpcCode.DEADLINE_EXCEEDED });
  });

  it("keeps a silent stream while the server answers pings, and ends it 16 seconds after the last response", async () => {
    const server = createServer().on("stream", (stream: ServerHttp2Stream, { token }) => {
      if (token !== "silent") void echo(stream);
      stream.on("error", () => undefined);
    });
    cleanUp.defer(() => server.close());
    const pinged = once(server, "session").then(([session]) => once(session as Http2Session, "ping"));
    await once(server.listen(0, "127.0.0.1"), "listening");
    let die = (): void => undefined;
    const relay = createTcpServer((near) => {
      const far = connect((server.address() as AddressInfo).port, "127.0.0.1");
      near
        .on("error", () => undefined)
        .pipe(far)
        .pipe(near);
      die = () => void far.unpipe(near);
      cleanUp.defer(() => void [near.destroy(), far.destroy()]);
    });
    const clock = new VirtualTime();
    const connection = await connectTo(relay, clock);
    const ended = Promise.withResolvers<GrpcStatus>();
    connection.openStream("/a.B/C", "silent", { message: jest.fn(), ended: ended.resolve });
    clock.advance(10_000);
    await pinged;
    await call(connection, Buffer.of());
    die();
    clock.advance(15_000);
    expect(connection.isOpen).toBe(true);
    clock.advance(1000);
    expect(await ended.promise).toMatchObject({ code: GrpcCode.UNAVAILABLE, wasNotSent: false });
    expect(connection.isOpen).toBe(false);
  });

  it("refuses a server of another protocol", async () => {
    const server = createTcpServer((socket) =>
      socket
        .on("error", () => undefined)
        .resume()
        .end("HTTP/1.1 400 Bad Request\r\n\r\n"),
    );
    await expect(connectTo(server)).rejects.toThrow("it doesn't speak HTTP/2");
  });
});
