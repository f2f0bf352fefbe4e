import { GrpcCode, type StreamListener } from "@quorate/grpc";
import { etcdserverpb } from "@quorate/protocol";
import type { EndpointPool } from "./endpoint-pool";
import { EndpointWatch, type Revision } from "./endpoint-watch";

const { WatchRequest, WatchResponse } = etcdserverpb;

it("a watch leaves a member without a leader, and goes on after the last notice of progress", async () => {
  const starts: number[] = [];
  const resumed = Promise.withResolvers<void>();
  const openStream = (_path: string, _token: unknown, listener: StreamListener, needsLeader: boolean) => ({
    cancel: jest.fn(),
    send(request: Uint8Array) {
      starts.push(Number(WatchRequest.decode(request).createRequest!.startRevision));
      if (starts.length > 1 || !needsLeader) return resumed.resolve();
      listener.message(WatchResponse.encode({ watchId: 1, header: { revision: 40 } }).finish());
      listener.ended({ code: GrpcCode.UNAVAILABLE, message: "etcdserver: no leader" });
    },
  });
  const pool = {
    addresses: ["a", "b"],
    connection: () => Promise.resolve({ openStream }),
    failOver: jest.fn(),
  };
  const watch = new EndpointWatch(
    { needsLeader: true, failed: resumed.reject },
    pool as unknown as EndpointPool,
    undefined,
  );
  const range = { key: Buffer.from("a"), rangeEnd: undefined };
  watch.create({ range, noPut: false, noDelete: false, prevKv: false, progressNotify: true }, 5 as Revision);
  await resumed.promise;
  watch.close();
  expect([starts, pool.failOver.mock.calls.length]).toEqual([[5, 41], 1]);
});
