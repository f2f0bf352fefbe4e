import { once } from "node:events";
import { connect, constants, type ClientHttp2Session, type ClientHttp2Stream } from "node:http2";
import { buffer } from "node:stream/consumers";
import { recycleOnRelease } from "@quorate/base";
import type { ClientPort } from "../client-port/client-port";
import { grpcServer } from "../../../testing/grpc-server";
import { testPort } from "../../../testing/test-port";
import { frameMessage } from "@quorate/grpc";
import type { GrpcServer } from "./server";

const PATH = "/etcdserverpb.KV/Range";
const RESPONSE_BYTES = 3_000_000;

describe("a large response in lent memory", () => {
  let server: GrpcServer;
  let port: ClientPort;
  let session: ClientHttp2Session;
  let returned: Promise<void>;
  let isReturned: boolean;

  beforeAll(async () => {
    server = grpcServer({
      unary: {
        [PATH.slice(1)]: (_bytes, _context, done) => {
          const bytes = new Uint8Array(RESPONSE_BYTES).fill(7);
          isReturned = false;
          returned = new Promise((resolve) =>
            recycleOnRelease(bytes, (memory) => {
              new Uint8Array(memory).fill(0xdd);
              isReturned = true;
              resolve();
            }),
          );
          const hold = { retain: () => undefined, release: () => undefined };
          done({ kind: "ok", bytes, memoryHandle: hold });
          return undefined;
        },
      },
      streams: {},
    });
    port = await testPort({ http2: (socket) => server.accept(socket) });
    session = connect(port.url);
  });

  afterAll(async () => {
    session.destroy();
    port.stop();
    await server[Symbol.asyncDispose]();
  });

  function call(): ClientHttp2Stream {
    const stream = session.request({ ":method": "POST", ":path": PATH, "content-type": "application/grpc" });
    stream.end(frameMessage(new Uint8Array(1)));
    return stream;
  }

  it("arrives whole, and its memory is returned afterwards", async () => {
    const stream = call();
    await once(stream, "response");
    expect(isReturned).toBe(false); // the client's window is smaller than the response
    const response = await buffer(stream);
    expect(response.equals(frameMessage(new Uint8Array(RESPONSE_BYTES).fill(7)))).toBe(true);
    await returned;
  });

  it("keeps its memory if the client breaks off, because the socket may still read it", async () => {
    const stream = call();
    await once(stream, "response");
    stream.close(constants.NGHTTP2_CANCEL);
    await once(stream, "close");
    await new Promise((resolve) => session.ping(resolve));
    expect(isReturned).toBe(false);
  });
});
