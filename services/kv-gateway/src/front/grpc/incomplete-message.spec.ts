import { connect, type ClientHttp2Session } from "node:http2";
import { VirtualTime } from "@quorate/base";
import { IncompleteRequests } from "@quorate/memory";
import type { ClientPort } from "../client-port/client-port";
import { CallMeters } from "../../middleware/metrics/call-meters";
import { testPort } from "../../../testing/test-port";
import { refuseRequest } from "../../../testing/grpc-server";
import { GrpcServer } from "./server";
import { frameMessage } from "@quorate/grpc";
import { MetricRegistry } from "@quorate/telemetry";

const PATH = "/etcdserverpb.KV/Put";
const TIMEOUT_MS = 1000;

describe("a gRPC call whose message is incomplete", () => {
  const time = new VirtualTime();
  const reached: string[] = [];
  let server: GrpcServer;
  let port: ClientPort;
  let session: ClientHttp2Session;

  beforeAll(async () => {
    const incomplete = new IncompleteRequests(
      { bytesMax: 1000, timeoutMs: TIMEOUT_MS },
      time,
      (limit) => void reached.push(limit),
    );
    server = new GrpcServer(
      { messageBytesMax: 10_000 },
      {
        methods: {
          unary: { [PATH.slice(1)]: (bytes, _context, done) => void done({ kind: "ok", bytes }) },
          streams: {},
        },
        clock: time,
        meters: new CallMeters({ registry: new MetricRegistry(), clock: time }),
        failed: () => undefined,
        nonGrpcHandler: refuseRequest,
        incompleteRequests: incomplete,
      },
    );
    port = await testPort({ http2: (socket) => server.accept(socket) });
    session = connect(port.url);
  });

  afterAll(async () => {
    session.destroy();
    port.stop();
    await server[Symbol.asyncDispose]();
  });

  /** Sends the first bytes of a message, and waits until the server has read them. */
  async function begin(
    bytes: number,
    length = 900,
  ): Promise<{ readonly status: Promise<unknown>; end(): void }> {
    const message = frameMessage(new Uint8Array(length));
    const stream = session.request({ ":method": "POST", ":path": PATH, "content-type": "application/grpc" });
    const status = new Promise((resolve) => {
      for (const event of ["response", "trailers"])
        stream.on(event, (fields: Record<string, string>) => {
          if (fields["grpc-status"] !== undefined) resolve([fields["grpc-status"], fields["grpc-message"]]);
        });
    });
    stream.resume().on("error", () => undefined);
    stream.write(message.subarray(0, bytes));
    await new Promise((resolve) => session.ping(() => resolve(undefined)));
    return { status, end: () => void stream.end(message.subarray(bytes)) };
  }

  it("is answered if the rest comes", async () => {
    const call = await begin(500);
    call.end();
    expect(await call.status).toEqual(["0", undefined]);
  });

  it("fails after a while", async () => {
    const call = await begin(500);
    time.advance(TIMEOUT_MS);
    expect(await call.status).toEqual(["4", "grpc: the rest of a message did not arrive in time"]);
  });

  it("gives way to newer ones when all are too large together", async () => {
    const oldest = await begin(600);
    const next = await begin(600);
    expect(await oldest.status).toEqual(["8", "etcdserver: too many requests"]);
    next.end();
    expect(await next.status).toEqual(["0", undefined]);
    expect(reached).toEqual(["body-time", "incomplete-requests"]);
  });

  it("counts as incomplete until the client has ended its side", async () => {
    const call = await begin(2005, 2000);
    expect(await call.status).toEqual(["8", "etcdserver: too many requests"]);
  });
});
