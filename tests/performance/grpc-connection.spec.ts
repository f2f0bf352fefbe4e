import { once } from "node:events";
import { createServer, type Http2Server, type ServerHttp2Session, type ServerHttp2Stream } from "node:http2";
import type { AddressInfo } from "node:net";

import { GrpcConnection } from "./grpc-connection";
import { frame } from "./grpc-frames";

// The server is Node's HTTP/2, which is strict about frames, windows and headers.
describe("GrpcConnection", () => {
  let server: Http2Server;
  let session: ServerHttp2Session;
  let client: GrpcConnection;
  const sessionErrors: unknown[] = [];

  async function serve(
    settings: { readonly maxConcurrentStreams?: number; readonly initialWindowSize?: number },
    respond: (stream: ServerHttp2Stream, body: Buffer) => void,
  ): Promise<void> {
    sessionErrors.length = 0;
    server = createServer({ settings });
    server.on("session", (opened) => (session = opened));
    server.on("sessionError", (error) => sessionErrors.push(error));
    server.on("stream", (stream: ServerHttp2Stream, headers) => {
      const chunks: Buffer[] = [];
      stream.on("error", () => undefined);
      stream.on("data", (chunk: Buffer) => chunks.push(chunk));
      stream.on("end", () => {
        expect(headers).toMatchObject({
          ":method": "POST",
          "content-type": "application/grpc",
          te: "trailers",
        });
        respond(stream, Buffer.concat(chunks));
      });
    });
    server.listen(0, "127.0.0.1");
    await once(server, "listening");
    client = new GrpcConnection(`127.0.0.1:${(server.address() as AddressInfo).port}`);
  }

  afterEach(async () => {
    client.close();
    server.close();
    await once(server, "close");
    expect(sessionErrors).toEqual([]);
  });

  function call(message: string | Buffer): Promise<Buffer> {
    return client.call("/a.B/C", Buffer.from(message), (response) => Buffer.from(response));
  }

  function echo(stream: ServerHttp2Stream, body: Buffer): void {
    stream.respond({ ":status": 200, "content-type": "application/grpc" }, { waitForTrailers: true });
    stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
    stream.end(body);
  }

  function refuse(stream: ServerHttp2Stream): void {
    stream.respond({ ":status": 200, "grpc-status": "5" }, { endStream: true });
  }

  it("gives each call its response", async () => {
    await serve({}, echo);
    const messages = Array.from({ length: 1000 }, (_, at) => Buffer.from(`message ${at}`));
    expect(await Promise.all(messages.map((message) => call(message)))).toEqual(messages);
  });

  it("keeps to the windows and the number of calls of the server", async () => {
    let open = 0;
    let openMost = 0;
    await serve({ maxConcurrentStreams: 7, initialWindowSize: 10_000 }, (stream, body) => {
      open += 1;
      openMost = Math.max(open, openMost);
      stream.on("close", () => (open -= 1));
      setImmediate(() => echo(stream, body));
    });
    await call("the settings are known");
    const messages = Array.from({ length: 50 }, (_, at) => Buffer.alloc(at * 2000, at));
    const responses = await Promise.all(messages.map((message) => call(message)));
    expect(responses.every((response, at) => response.equals(messages[at]!))).toBe(true);
    expect(openMost).toBeLessThanOrEqual(7);
  });

  it("takes long responses", async () => {
    const long = Buffer.alloc(3_000_000, "long");
    await serve({}, (stream) => echo(stream, frame(long)));
    const responses = await Promise.all([1, 2, 3].map(() => call("")));
    expect(responses.every((response) => response.equals(long))).toBe(true);
  });

  it("has streams beside calls, whose messages come in any pieces", async () => {
    // The stream ends with the connection.
    await serve({}, (stream, body) => void (stream.destroyed || echo(stream, body)));
    server.prependListener("stream", (stream: ServerHttp2Stream) => {
      stream.once("data", (request: Buffer) => {
        if (!request.includes("begin")) return;
        stream.respond({ ":status": 200, "content-type": "application/grpc" });
        const responses = Buffer.concat(["one", "", "a longer one"].map((text) => frame(Buffer.from(text))));
        for (const byte of responses) stream.write(Buffer.of(byte));
      });
    });
    const { promise, resolve } = Promise.withResolvers<void>();
    const messages: string[] = [];
    const send = client.stream("/a.B/S", (message) => {
      if (messages.push(message.toString()) === 3) resolve();
    });
    send(Buffer.from("begin"));
    await promise;
    expect(messages).toEqual(["one", "", "a longer one"]);
    expect(await call("beside")).toEqual(Buffer.from("beside"));
  });

  it("hands over each response of a call with a stream, before the call ends", async () => {
    const responses = ["one", "x".repeat(100_000), "three"];
    await serve({}, (stream) =>
      echo(stream, Buffer.concat(responses.map((text) => frame(Buffer.from(text))))),
    );
    const messages: string[] = [];
    await client.callForStream("/a.B/S", Buffer.from("all"), (message) => messages.push(message.toString()));
    expect(messages).toEqual(responses);
  });

  it("fails a call without a response, and no other", async () => {
    await serve({}, (stream, body) => {
      if (body.includes("refuse")) refuse(stream);
      else if (body.includes("reset")) stream.close(2);
      else echo(stream, body);
    });
    const calls = ["refuse", "reset", "echo"].map((text) => call(text));
    expect((await Promise.allSettled(calls)).map(({ status }) => status)).toEqual([
      "rejected",
      "rejected",
      "fulfilled",
    ]);
  });

  it("answers pings", async () => {
    await serve({}, echo);
    await call("");
    const payload = Buffer.from("12345678");
    const responded = new Promise((resolve) => {
      session.ping(payload, (error, _, response) => resolve(error ?? response));
    });
    expect(await responded).toEqual(payload);
  });

  it.each([
    ["is lost", () => session.destroy()],
    ["takes no more calls", () => session.goaway()],
  ])("fails all calls, also later ones, when the connection %s", async (_, end) => {
    await serve({}, () => end());
    await expect(call("")).rejects.toThrow(/connection|calls/);
    await expect(call("")).rejects.toThrow(/connection|calls/);
  });
});
