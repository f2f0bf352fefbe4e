import { once } from "node:events";
import { connect, type ClientHttp2Session, type OutgoingHttpHeaders } from "node:http2";
import { createServer, type AddressInfo, type Server } from "node:net";
import { ChunkPool, systemClock } from "@quorate/base";
import { Http2Connection } from "./connection";
import type { Http2Stream } from "./stream";

// Node's client decodes the headers: it refuses answers that break the rules.
describe("encodeHeaders", () => {
  const limits = {
    streamWindowBytes: 65_535,
    connectionWindowBytes: 65_535,
    resets: { burst: 99, perSecond: 9 },
    streamsMax: 100,
    headersMs: 60_000,
  };
  let server: Server;
  let response: OutgoingHttpHeaders = {};
  const connections: Http2Connection[] = [];

  beforeAll(async () => {
    server = createServer((socket) => {
      const connection = new Http2Connection(limits, { socket, clock: systemClock, chunks: new ChunkPool() });
      connection.on("stream", (stream: Http2Stream) => {
        stream.on("wantTrailers", () => stream.sendTrailers({ "X-Trailer": "t" }));
        stream.respond(response);
        stream.end(Buffer.from("text"));
      });
      connections.push(connection);
    }).listen(0, "127.0.0.1");
    await once(server, "listening");
  });

  afterEach(() => {
    for (const connection of connections.splice(0)) connection.destroy();
  });

  afterAll(() => server.close());

  function client(headerTableSize?: number): ClientHttp2Session {
    const { port } = server.address() as AddressInfo;
    return connect(
      `http://127.0.0.1:${port}`,
      headerTableSize === undefined ? {} : { settings: { headerTableSize } },
    );
  }

  async function get(session: ClientHttp2Session, method = "GET"): Promise<[headers: object, body: string]> {
    const stream = session.request({ ":method": method });
    let body = "";
    stream.on("data", (chunk: Buffer) => (body += String(chunk)));
    const [headers] = (await once(stream, "response")) as [object];
    if (!stream.closed) await once(stream, "close");
    return [headers, body];
  }

  it.each([0, 1, 100, 4095, 4096, 65_536])(
    "RFC 7541, 4.2: obeys a client whose table has %d bytes, also if it changes later",
    async (bytes) => {
      response = { ":status": 200, "x-a": "b" };
      const session = client(bytes);
      for (const next of [undefined, 0, 4096, 50, 10_000, 7]) {
        if (next !== undefined)
          await new Promise<void>((done) => session.settings({ headerTableSize: next }, () => done()));
        expect(await get(session)).toEqual([expect.objectContaining({ ":status": 200, "x-a": "b" }), "text"]);
      }
      session.destroy();
    },
  );

  it("RFC 9113, 8.2 and 8.3: sends what an HTTP/1 handler sets in a form that HTTP/2 allows", async () => {
    response = {
      "Content-Type": "text/plain",
      Connection: "close",
      "Transfer-Encoding": "chunked",
      "set-cookie": ["a=b", "c=d"],
      "X-Text": " two\r\nlines\t",
      "x-none": undefined,
      ":status": 404,
    };
    const [headers] = await get(client());
    expect(Object.fromEntries(Object.entries(headers))).toEqual({
      ":status": 404,
      "content-type": "text/plain",
      "set-cookie": ["a=b", "c=d"],
      "x-text": "two  lines",
    });
  });

  it("RFC 9113, 8.1.1: leaves out the body of the response to HEAD", async () => {
    response = { ":status": 200, "content-length": 4 };
    const [headers, body] = await get(client(), "HEAD");
    expect([headers, body]).toEqual([expect.objectContaining({ "content-length": "4" }), ""]);
  });
});
