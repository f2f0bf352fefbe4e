import { GrpcCode, type GrpcStatus } from "@quorate/grpc";
import type { EndpointPool } from "./endpoint-pool";
import { EndpointTransport } from "./endpoint-transport";

describe("a write at a client address that fails", () => {
  it.each([
    ["goes to the next address if the server has not begun it", true, 2],
    ["is not repeated if the server may have begun it", false, 1],
  ])("%s", async (_, wasNotSent, calls) => {
    const statuses: GrpcStatus[] = [
      { code: GrpcCode.UNAVAILABLE, message: "broke", wasNotSent },
      { code: 0, message: "" },
    ];
    const call = jest.fn((_path, _request, _options, done: (status: GrpcStatus) => void) =>
      done(statuses.shift()!),
    );
    const pool = { connection: () => Promise.resolve({ call }), failOver: jest.fn() };
    const transport = new EndpointTransport(pool as unknown as EndpointPool);
    await new Promise((done) =>
      transport.request("quorate.c.lease.grant", Buffer.of(), { timeoutMs: 1000 }, done),
    );
    expect([call.mock.calls.length, pool.failOver.mock.calls.length]).toEqual([calls, 1]);
  });
});
