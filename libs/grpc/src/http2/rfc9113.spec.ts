import { ErrorCode, Flag, FrameType, PREFACE, Setting, settingsPayload, encodeUint32s } from "./frames";
import { fieldBlock, frame, GET, POST, RawClient, type HeaderFields } from "../../testing/raw-client";
import type { Http2Stream } from "./stream";

const {
  DATA,
  HEADERS,
  PRIORITY,
  RST_STREAM,
  SETTINGS,
  PUSH_PROMISE,
  PING,
  GOAWAY,
  WINDOW_UPDATE,
  CONTINUATION,
} = FrameType;
const { ACK, END_STREAM, END_HEADERS, PADDED } = Flag;
const UNKNOWN = 99;

const headers = (stream: number, flags: number, fields: HeaderFields = POST): Buffer =>
  frame(HEADERS, END_HEADERS | flags, stream, fieldBlock(fields));
/** A request whose body follows. */
const OPEN = headers(1, 0);
/** A whole request. */
const WHOLE = headers(1, END_STREAM);
const RESET = frame(RST_STREAM, 0, 1, encodeUint32s(ErrorCode.CANCEL));
const data = (bytes: number, flags = 0, stream = 1): Buffer =>
  frame(DATA, flags, stream, Buffer.alloc(bytes));
const setting = (id: number, value: number): Buffer =>
  frame(SETTINGS, 0, 0, settingsPayload({ [id]: value }));
const windowUpdate = (stream: number, bytes: number): Buffer =>
  frame(WINDOW_UPDATE, 0, stream, encodeUint32s(bytes));

/** Shows that the connection still works. */
const CHECK = frame(PING, 0, 0, "Alive???");
const ALIVE = "PING Alive??? ack";

const respond = (stream: Http2Stream): void => {
  stream.respond({ ":status": 200 });
  stream.end(Buffer.alloc(3));
};

// The titles begin with the section of RFC 9113.
describe("Http2Connection and RFC 9113", () => {
  it.each<[string, keyof typeof ErrorCode, Buffer[]]>([
    ["4.2 a frame above 16,384 bytes", "FRAME_SIZE_ERROR", [OPEN, data(16_385)]],
    ["4.3 a block that can't be decoded", "COMPRESSION_ERROR", [frame(HEADERS, 4, 1, Buffer.of(0x80))]],
    ["5.1 idle: DATA", "PROTOCOL_ERROR", [data(1)]],
    ["5.1 idle: RST_STREAM", "PROTOCOL_ERROR", [RESET]],
    ["5.1 idle: WINDOW_UPDATE", "PROTOCOL_ERROR", [windowUpdate(1, 1)]],
    ["5.1 idle: DATA on a stream of the server", "PROTOCOL_ERROR", [headers(3, 0), data(1, 0, 2)]],
    ["5.1.1 an even stream identifier", "PROTOCOL_ERROR", [headers(2, 0)]],
    ["5.1.1 a lower stream identifier", "PROTOCOL_ERROR", [headers(5, 0), headers(3, 0)]],
    ["5.1.1 a stream that is used again", "PROTOCOL_ERROR", [OPEN, RESET, OPEN]],
    ["5.5 an unknown frame in a field block", "PROTOCOL_ERROR", [frame(HEADERS, 0, 1), frame(UNKNOWN, 0, 1)]],
    ["6.1 DATA on stream 0", "PROTOCOL_ERROR", [data(1, 0, 0)]],
    ["6.1 as much padding as payload", "PROTOCOL_ERROR", [OPEN, frame(DATA, PADDED, 1, Buffer.of(2, 0))]],
    ["6.1 no length of the padding", "PROTOCOL_ERROR", [OPEN, frame(DATA, PADDED, 1)]],
    ["6.2 HEADERS on stream 0", "PROTOCOL_ERROR", [headers(0, 0)]],
    ["6.2 too much padding", "PROTOCOL_ERROR", [frame(HEADERS, PADDED | 4, 1, Buffer.of(9, 0x82))]],
    ["6.2 an incomplete priority", "FRAME_SIZE_ERROR", [frame(HEADERS, Flag.PRIORITY | 4, 1, "1234")]],
    ["6.2 DATA in a field block", "PROTOCOL_ERROR", [frame(HEADERS, 0, 1), data(1)]],
    ["6.2 HEADERS in a field block", "PROTOCOL_ERROR", [frame(HEADERS, 0, 1), headers(1, 0)]],
    ["6.3 PRIORITY on stream 0", "PROTOCOL_ERROR", [frame(PRIORITY, 0, 0, "12345")]],
    ["6.3 PRIORITY with a wrong length", "FRAME_SIZE_ERROR", [frame(PRIORITY, 0, 1, "1234")]],
    ["6.4 RST_STREAM on stream 0", "PROTOCOL_ERROR", [frame(RST_STREAM, 0, 0, "1234")]],
    ["6.4 RST_STREAM with a wrong length", "FRAME_SIZE_ERROR", [OPEN, frame(RST_STREAM, 0, 1, "123")]],
    ["6.5 a confirmation with settings", "FRAME_SIZE_ERROR", [frame(SETTINGS, ACK, 0, "123456")]],
    ["6.5 SETTINGS on a stream", "PROTOCOL_ERROR", [frame(SETTINGS, 0, 1)]],
    ["6.5 an incomplete setting", "FRAME_SIZE_ERROR", [frame(SETTINGS, 0, 0, "12345")]],
    ["6.5.2 ENABLE_PUSH above 1", "PROTOCOL_ERROR", [setting(Setting.ENABLE_PUSH, 2)]],
    ["6.5.2 a window above 2^31-1", "FLOW_CONTROL_ERROR", [setting(Setting.INITIAL_WINDOW_SIZE, 2 ** 31)]],
    ["6.5.2 too small frames", "PROTOCOL_ERROR", [setting(Setting.MAX_FRAME_SIZE, 16_383)]],
    ["6.5.2 too large frames", "PROTOCOL_ERROR", [setting(Setting.MAX_FRAME_SIZE, 2 ** 24)]],
    ["6.7 PING on a stream", "PROTOCOL_ERROR", [frame(PING, 0, 1, "12345678")]],
    ["6.7 PING with a wrong length", "FRAME_SIZE_ERROR", [frame(PING, 0, 0, "1234567")]],
    ["6.8 GOAWAY on a stream", "PROTOCOL_ERROR", [frame(GOAWAY, 0, 1, "12345678")]],
    ["6.9 an increment of 0", "PROTOCOL_ERROR", [windowUpdate(0, 0)]],
    ["6.9 WINDOW_UPDATE with a wrong length", "FRAME_SIZE_ERROR", [frame(WINDOW_UPDATE, 0, 0, "123")]],
    ["6.9.1 a connection window above 2^31-1", "FLOW_CONTROL_ERROR", [windowUpdate(0, 2 ** 31 - 1)]],
    [
      "6.9.2 a setting that makes a stream's window too large",
      "FLOW_CONTROL_ERROR",
      [OPEN, windowUpdate(1, 1000), setting(Setting.INITIAL_WINDOW_SIZE, 2 ** 31 - 1)],
    ],
    ["6.10 CONTINUATION without HEADERS", "PROTOCOL_ERROR", [frame(CONTINUATION, 4, 1)]],
    ["6.10 CONTINUATION after the end of the headers", "PROTOCOL_ERROR", [OPEN, frame(CONTINUATION, 4, 1)]],
    [
      "6.10 CONTINUATION on another stream",
      "PROTOCOL_ERROR",
      [frame(HEADERS, 0, 1), frame(CONTINUATION, 4, 3)],
    ],
    ["8.4 PUSH_PROMISE", "PROTOCOL_ERROR", [OPEN, frame(PUSH_PROMISE, 4, 1, "1234")]],
  ])("%s is a connection error: %s", async (_what, code, frames) => {
    const client = new RawClient();
    const responses = await client.begin(...frames, CHECK);
    expect(responses).toEqual([expect.stringMatching(`^GOAWAY [0135] ${code}$`)]);
    await client.closed();
  });

  it.each([
    ["an invalid preface", Buffer.from("PRI * HTTP/2.0\r\n\r\nXX\r\n\r\n")],
    ["no SETTINGS frame", Buffer.concat([PREFACE, CHECK])],
    ["a confirmation of settings in place of settings", Buffer.concat([PREFACE, frame(SETTINGS, ACK, 0)])],
  ])("3.4 %s is a connection error, and the server's settings still come first", async (_what, bytes) => {
    const responses = await new RawClient().send(bytes);
    expect([responses[0], responses.at(-1)]).toEqual(["SETTINGS 0", "GOAWAY 0 PROTOCOL_ERROR"]);
  });

  it.each<[string, Buffer[], string[]]>([
    ["5.1 half-closed: DATA", [WHOLE, data(1)], ["RST_STREAM 1 STREAM_CLOSED"]],
    ["5.1 half-closed: HEADERS", [WHOLE, WHOLE], ["RST_STREAM 1 STREAM_CLOSED"]],
    ["6.1 DATA after a reset", [OPEN, RESET, data(1)], ["RST_STREAM 1 STREAM_CLOSED"]],
    ["6.9 an increment of 0", [OPEN, windowUpdate(1, 0)], ["RST_STREAM 1 PROTOCOL_ERROR"]],
    [
      "6.9.1 a window above 2^31-1",
      [OPEN, windowUpdate(1, 2 ** 31 - 1)],
      ["RST_STREAM 1 FLOW_CONTROL_ERROR"],
    ],
    [
      "6.9.1 more data than the window allows",
      [OPEN, ...Array.from({ length: 7 }, () => data(16_384))],
      ["RST_STREAM 1 FLOW_CONTROL_ERROR", "WINDOW_UPDATE 0 114688"],
    ],
  ])("%s is a stream error", async (_what, frames, expected) => {
    const client = new RawClient((stream) => void stream.pause());
    expect(await client.begin(...frames, CHECK)).toEqual([...expected, ALIVE]);
  });

  const withField = (name: string, value = "x"): HeaderFields => [...GET, [name, value]];
  it.each<[string, HeaderFields]>([
    ["8.2.1 an upper-case name", withField("Accept")],
    ["8.2.1 a space in a name", withField("a b")],
    ["8.2.1 a colon in a name", withField("a:b")],
    ["8.2.1 an empty name", withField("")],
    ["8.2.1 a name that isn't ASCII", withField("\xe4")],
    ["8.2.1 a line feed in a value", withField("a", "b\nc")],
    ["8.2.1 a carriage return in a value", withField("a", "b\rc")],
    ["8.2.1 a zero byte in a value", withField("a", "b\0c")],
    ["8.2.1 a value that begins with a space", withField("a", " b")],
    ["8.2.1 a value that ends with a tab", withField("a", "b\t")],
    ["8.2.2 Connection", withField("connection", "close")],
    ["8.2.2 Keep-Alive", withField("keep-alive")],
    ["8.2.2 Proxy-Connection", withField("proxy-connection")],
    ["8.2.2 Transfer-Encoding", withField("transfer-encoding", "chunked")],
    ["8.2.2 Upgrade", withField("upgrade", "h2c")],
    ["8.2.2 TE with another value than trailers", withField("te", "gzip")],
    ["8.3 an unknown pseudo-header field", [...GET, [":protocol", "x"]]],
    ["8.3 a pseudo-header field for responses", [...GET, [":status", "200"]]],
    ["8.3 a pseudo-header field after others", [["a", "b"], ...GET]],
    ["8.3 a repeated pseudo-header field", [...GET, [":path", "/"]]],
    ["8.3.1 no method", GET.slice(1)],
    ["8.3.1 no scheme", GET.filter(([name]) => name !== ":scheme")],
    ["8.3.1 no path", GET.slice(0, 2)],
    ["8.3.1 an empty path", [...GET.slice(0, 2), [":path", ""]]],
    ["8.3.1 a user's name in the authority", [...GET, [":authority", "me@localhost"]]],
    [
      "8.5 CONNECT with a path",
      [
        [":method", "CONNECT"],
        [":authority", "a:1"],
        [":path", "/"],
      ],
    ],
    ["8.5 CONNECT without an authority", [[":method", "CONNECT"]]],
    ["8.1.1 a content-length without content", withField("content-length", "1")],
    ["8.1.1 an invalid content-length", withField("content-length", "-1")],
    ["8.1.1 two content-lengths", [...GET, ["content-length", "0"], ["content-length", "0"]]],
  ])("%s makes a request malformed", async (_what, fields) => {
    const requests: unknown[] = [];
    const client = new RawClient((_stream, request) => requests.push(request));
    const responses = await client.begin(headers(1, END_STREAM, fields), CHECK);
    expect(responses).toEqual(["HEADERS 1 400", "RST_STREAM 1 PROTOCOL_ERROR", ALIVE]);
    expect(requests).toEqual([]);
  });

  const sized = headers(1, 0, [...POST, ["content-length", "5"]]);
  it.each<[string, Buffer[]]>([
    ["8.1 HEADERS in the middle", [OPEN, OPEN]],
    ["8.1 a pseudo-header field in the trailers", [OPEN, WHOLE]],
    ["8.1.1 more data than its content-length", [sized, data(3), data(3)]],
    ["8.1.1 less data than its content-length", [sized, data(4, END_STREAM)]],
    ["8.1.1 trailers before all data", [sized, data(4), headers(1, END_STREAM, [["a", "b"]])]],
    ["8.2.1 an invalid trailer", [OPEN, headers(1, END_STREAM, [["A", "b"]])]],
  ])(
    "%s makes a request malformed that the application knows: it never sees its end",
    async (_what, frames) => {
      const events: string[] = [];
      const client = new RawClient((stream) => {
        stream.on("end", () => events.push("end")).on("close", () => events.push("close"));
      });
      const responses = await client.begin(...frames, CHECK);
      expect(responses).toEqual(["HEADERS 1 400", "RST_STREAM 1 PROTOCOL_ERROR", ALIVE]);
      expect(events).toEqual(["close"]);
    },
  );

  it.each<[string, Buffer[]]>([
    ["4.1 unknown types of frames", [frame(UNKNOWN, 255, 7, "x"), frame(UNKNOWN, 0, 0)]],
    [
      "4.1 unknown flags, and the reserved bit",
      [frame(HEADERS, 0x42 | END_HEADERS, 2 ** 31 + 1, fieldBlock(POST))],
    ],
    ["5.1 PRIORITY in any state", [frame(PRIORITY, 0, 9, "12345"), WHOLE, frame(PRIORITY, 0, 1, "12345")]],
    ["5.1.1 stream identifiers that are left out", [headers(1, 0), headers(7, 0)]],
    ["5.5 unknown settings", [setting(0x99, 5)]],
    ["6.4 RST_STREAM, without an answer to it", [OPEN, RESET, RESET]],
    ["6.7 an answer to no PING", [frame(PING, ACK, 0, "12345678")]],
    ["6.8 GOAWAY", [frame(GOAWAY, 0, 0, "12345678")]],
    ["6.9 WINDOW_UPDATE on a closed stream", [OPEN, RESET, windowUpdate(1, 1), windowUpdate(1, 0)]],
    ["8.2.2 TE: trailers", [headers(1, END_STREAM, withField("te", "trailers"))]],
  ])("%s: accepted", async (_what, frames) => {
    const responses = await new RawClient().begin(...frames, CHECK);
    expect(responses.filter((line) => line !== "SETTINGS 0 ack")).toEqual([ALIVE]);
  });

  it("4.2 accepts frames of 16,384 bytes", async () => {
    const received: number[] = [];
    const client = new RawClient((stream) =>
      stream.on("data", ({ length }: Buffer) => received.push(length)),
    );
    expect(await client.begin(OPEN, data(16_384), CHECK)).toEqual([ALIVE]);
    expect(received).toEqual([16_384]);
  });

  it.each<[string, Buffer]>([
    ["malformed", headers(1, 0, [["A", "b"]])],
    ["closed", OPEN],
  ])("4.3 decodes the headers of a %s stream, because later ones may refer to them", async (_what, first) => {
    const seen: unknown[] = [];
    const client = new RawClient((stream, request) => {
      seen.push(request["x-a"]);
      stream.respond({ ":status": 200 }, { endStream: true });
    });
    const indexed = frame(HEADERS, END_HEADERS | END_STREAM, 1, fieldBlock([["x-a", "b"]], true));
    const later = Buffer.concat([fieldBlock(POST), Buffer.of(0x80 | 62)]);
    await client.begin(first, indexed, frame(HEADERS, END_HEADERS | END_STREAM, 3, later));
    expect(seen.at(-1)).toBe("b");
  });

  it("5.1 ignores what a client sends before it knows that its stream has ended", async () => {
    const client = new RawClient(respond);
    const begun = await client.begin(OPEN);
    expect(begun).toEqual(["HEADERS 1 200", "DATA 1 3", "DATA 1 0 end"]);
    const trailers = headers(1, END_STREAM, [["a", "b"]]);
    expect(await client.send(data(9), trailers, windowUpdate(1, 5), RESET, CHECK)).toEqual([ALIVE]);
  });

  it("5.1 sends nothing on a stream that the client has reset", async () => {
    let stream: Http2Stream | undefined;
    const client = new RawClient((opened) => (stream = opened));
    await client.begin(OPEN, RESET);
    respond(stream!);
    stream!.sendTrailers({ a: "b" });
    stream!.reset(ErrorCode.CANCEL);
    expect(await client.received()).toEqual([]);
  });

  it("5.4.2 sends no RST_STREAM on a stream that has ended", async () => {
    const client = new RawClient(respond);
    expect(await client.begin(WHOLE)).toEqual(["HEADERS 1 200", "DATA 1 3", "DATA 1 0 end"]);
    await client.send(headers(3, 0), data(1, END_STREAM, 3), headers(5, 0), frame(RST_STREAM, 0, 5, "1234"));
    client.time.advance(1000);
    expect(await client.received()).toEqual(Array(2).fill("PING \0\0\0\0\0\0\0\0"));
  });

  it("6.1 hands over data without its padding, and counts the padding as read", async () => {
    const received: string[] = [];
    const client = new RawClient((stream) =>
      stream.on("data", (chunk: Buffer) => received.push(String(chunk))),
    );
    const padded = frame(
      DATA,
      PADDED,
      1,
      Buffer.concat([Buffer.of(255), Buffer.from("text"), Buffer.alloc(255)]),
    );
    const responses = await client.begin(OPEN, ...Array.from({ length: 400 }, () => padded));
    expect(received).toEqual(Array(400).fill("text"));
    expect(responses.filter((line) => line.startsWith("WINDOW_UPDATE 1"))).toHaveLength(2);
  });

  it("6.2 joins HEADERS with padding and priority, and CONTINUATION", async () => {
    const seen: unknown[] = [];
    const client = new RawClient((_stream, request) => seen.push({ ...request }));
    const block = fieldBlock([...GET, ["a", "b"]]);
    const first = Buffer.concat([Buffer.of(3), Buffer.alloc(5), block.subarray(0, 20), Buffer.alloc(3)]);
    await client.begin(
      frame(HEADERS, PADDED | Flag.PRIORITY | END_STREAM, 1, first),
      frame(CONTINUATION, 0, 1, block.subarray(20, 30)),
      frame(CONTINUATION, END_HEADERS, 1, block.subarray(30)),
    );
    expect(seen).toEqual([{ ":method": "GET", ":scheme": "http", ":path": "/", a: "b" }]);
  });

  it("6.5.3 applies settings in their order, then confirms them", async () => {
    const client = new RawClient(respond);
    const ids = [1, 2].map((value) => settingsPayload({ [Setting.INITIAL_WINDOW_SIZE]: value }));
    const responses = await client.begin(frame(SETTINGS, 0, 0, Buffer.concat(ids)), WHOLE);
    expect(responses).toEqual(["HEADERS 1 200", "DATA 1 2"]);
    expect(await client.send(setting(Setting.INITIAL_WINDOW_SIZE, 3))).toEqual([
      "SETTINGS 0 ack",
      "DATA 1 1",
      "DATA 1 0 end",
    ]);
  });

  it("6.7 answers a PING with its payload", async () => {
    expect(await new RawClient().begin(frame(PING, 0, 0, "12345678"))).toEqual(["PING 12345678 ack"]);
  });

  it("6.8 accepts requests that were sent before the client knew of the end, and no later ones", async () => {
    const client = new RawClient(respond);
    await client.begin();
    client.connection.close();
    expect(await client.received()).toEqual(["GOAWAY 2147483647 NO_ERROR", "PING \0\0\0\0\0\0\0\0"]);
    expect(await client.send(WHOLE)).toContain("HEADERS 1 200");
    let slow: Http2Stream | undefined;
    client.connection.removeAllListeners("stream").on("stream", (stream: Http2Stream) => (slow = stream));
    expect(await client.send(headers(3, END_STREAM), frame(PING, ACK, 0, "\0".repeat(8)))).toEqual([
      "GOAWAY 3 NO_ERROR",
    ]);
    const unknown = [headers(5, 0), data(9, 0, 5), windowUpdate(5, 1), frame(RST_STREAM, 0, 5, "1234")];
    expect(await client.send(...unknown, CHECK)).toEqual([ALIVE]);
    respond(slow!);
    expect(await client.received()).toContain("DATA 3 0 end");
    await client.closed();
  });

  it("6.8 ends a connection in half a second if the client doesn't answer", async () => {
    const client = new RawClient();
    await client.begin();
    client.connection.close();
    client.time.advance(500);
    expect(await client.received()).toContain("GOAWAY 0 NO_ERROR");
    await client.closed();
  });

  it("6.9.1 sends no more than both windows allow, and ends a response without a window", async () => {
    const client = new RawClient((stream) => {
      stream.respond({ ":status": 200 });
      stream.end(Buffer.alloc(70_000));
    });
    const sent = async (lines: Promise<string[]>): Promise<number> =>
      (await lines).reduce((sum, line) => sum + Number(/^DATA \d+ (\d+)/.exec(line)?.[1] ?? 0), 0);
    const window = setting(Setting.INITIAL_WINDOW_SIZE, 40_000);
    expect(await sent(client.begin(window, WHOLE, headers(3, END_STREAM)))).toBe(65_535);
    expect(await sent(client.send(windowUpdate(0, 100_000)))).toBe(80_000 - 65_535);
    // 6.9.2: the window becomes negative, and the client must first make up for that.
    expect(await sent(client.send(setting(Setting.INITIAL_WINDOW_SIZE, 0), windowUpdate(1, 40_000)))).toBe(0);
    expect(await client.send(windowUpdate(1, 30_000))).toEqual([
      "DATA 1 16384",
      "DATA 1 13616",
      "DATA 1 0 end",
    ]);
  });

  it("8.1 asks a client to stop sending, when it had time to read the response", async () => {
    const client = new RawClient((stream) => stream.respond({ ":status": 413 }, { endStream: true }));
    expect(await client.begin(OPEN)).toEqual(["HEADERS 1 413 end"]);
    client.time.advance(100);
    expect(await client.received()).toEqual(["RST_STREAM 1 NO_ERROR"]);
  });

  it("8.1.1 accepts the right content-length, in any number of frames and with trailers", async () => {
    let ends = 0;
    const client = new RawClient((stream) => stream.on("end", () => (ends += 1)));
    const third = headers(3, 0, [...POST, ["content-length", "5"]]);
    await client.begin(sized, data(2), data(3), data(0, END_STREAM));
    await client.send(third, data(5, 0, 3), headers(3, END_STREAM, [["a", "b"]]));
    expect(ends).toBe(2);
  });

  it("8.2.3 joins cookies with semicolons, and other repeated fields with commas", async () => {
    const seen: Record<string, string>[] = [];
    const client = new RawClient((_stream, request) => seen.push(request));
    const fields: HeaderFields = [...GET, ["cookie", "a=b"], ["x", "1"], ["cookie", "c=d"], ["x", "2"]];
    await client.begin(headers(1, END_STREAM, fields));
    expect(seen).toMatchObject([{ cookie: "a=b; c=d", x: "1, 2" }]);
  });

  it("8.5 refuses CONNECT", async () => {
    const connect = headers(1, 0, [
      [":method", "CONNECT"],
      [":authority", "localhost:1"],
    ]);
    const client = new RawClient(() => expect(true).toBe(false));
    expect(await client.begin(connect)).toEqual(["HEADERS 1 501 end"]);
  });

  it("10.5.1 answers 431 to headers above 64 KiB, and goes on", async () => {
    const client = new RawClient(respond);
    const large = fieldBlock([
      ...GET,
      ...Array.from({ length: 700 }, (): [string, string] => ["a", "b".repeat(99)]),
    ]);
    const parts = [0, 1, 2, 3, 4].map((at) => large.subarray(at * 16_384, (at + 1) * 16_384));
    const frames = parts.map((part, at) =>
      frame(at === 0 ? HEADERS : CONTINUATION, at === 0 ? END_STREAM : at === 4 ? END_HEADERS : 0, 1, part),
    );
    expect(await client.begin(...frames)).toEqual(["HEADERS 1 431 end"]);
    expect(await client.send(headers(3, END_STREAM))).toContain("HEADERS 3 200");
  });
});
