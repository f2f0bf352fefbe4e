import { once } from "node:events";
import { connect } from "node:http2";
import { frameMessage } from "@quorate/grpc";
import type { StreamMethod, StreamSink } from "../../call/stream-method";
import { grpcServer } from "../../../testing/grpc-server";
import { testPort } from "../../../testing/test-port";

const NAME = "etcdserverpb.Watch/Watch";

describe("a gRPC stream that its method has paused", () => {
  it("keeps the other messages of the same frame, and the end, until it resumes", async () => {
    const heard: unknown[] = [];
    const first = Promise.withResolvers<StreamSink>();
    const pauseAfterEach: StreamMethod = (_context, sink) => ({
      receive: ([number]) => {
        heard.push(number);
        sink.pause();
        first.resolve(sink);
      },
      endOfRequests: () => heard.push("end"),
      drained: () => undefined,
      cancel: () => undefined,
    });
    await using cleanUp = new AsyncDisposableStack();
    const server = cleanUp.use(grpcServer({ unary: {}, streams: { [NAME]: pauseAfterEach } }));
    const port = await testPort({ http2: (socket) => server.accept(socket) });
    cleanUp.defer(() => void port.stop());
    const session = cleanUp.adopt(connect(port.url), (open) => open.destroy());
    await once(session, "connect");
    session
      .request({ ":method": "POST", ":path": `/${NAME}`, "content-type": "application/grpc" })
      .on("error", () => undefined)
      .end(Buffer.concat([1, 2, 3].map((number) => frameMessage(Uint8Array.of(number)))));
    const sink = await first.promise;
    await new Promise((resolve) => session.ping(resolve));

    for (const expected of [[1], [1, 2], [1, 2, 3]]) {
      expect(heard).toEqual(expected);
      sink.resume();
    }
    expect(heard).toEqual([1, 2, 3, "end"]);
  });
});
