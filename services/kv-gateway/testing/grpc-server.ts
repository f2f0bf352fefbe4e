import { systemClock } from "@quorate/base";
import { MetricRegistry } from "@quorate/telemetry";
import type { ApiMethods } from "../src/operations/methods";
import { GrpcServer, type GrpcServerOptions, type NonGrpcHandler } from "../src/front/grpc/server";
import type { FailureListener } from "../src/call/request-failure";
import { CallMeters } from "../src/middleware/metrics/call-meters";

/** Responds to a request that isn't a gRPC call with an HTTP status. */
export const refuseRequest: NonGrpcHandler = (stream, headers) => {
  stream.respond({ ":status": headers[":method"] === "POST" ? 415 : 405 }, { endStream: true });
  stream.resume();
};

/** Returns a gRPC server without a gateway around it. */
export function grpcServer(
  methods: ApiMethods,
  failed: FailureListener = () => undefined,
  options: Partial<GrpcServerOptions> = {},
): GrpcServer {
  const meters = new CallMeters({ registry: new MetricRegistry(), clock: systemClock });
  return new GrpcServer(
    { messageBytesMax: 2 * 1024 * 1024, ...options },
    { methods, clock: systemClock, meters, failed, nonGrpcHandler: refuseRequest },
  );
}
