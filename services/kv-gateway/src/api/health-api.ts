import { grpc } from "@quorate/protocol";
import { type ApiMethod, fail } from "../call/api-method";
import type { StreamMethod, StreamSink } from "../call/stream-method";

const { HealthCheckRequest, HealthCheckResponse } = grpc.health.v1;
const { ServingStatus } = HealthCheckResponse;

/**
 * Implements `grpc.health.v1.Health`. As in etcd, only the empty service name is known. The status describes
 * this process, not the cluster. Otherwise a load balancer would drop all gateways while there is no leader,
 * which would also block serializable reads.
 */
export class HealthService {
  readonly #watchStreams = new Set<StreamSink>();
  #isServing = true;

  /**
   * Sends NOT_SERVING on all health watch streams, and ends the streams. Open streams would delay the
   * server's shutdown.
   */
  stop(): void {
    this.#isServing = false;
    for (const stream of this.#watchStreams) {
      stream.send(this.#currentStatus());
      stream.end();
    }
    this.#watchStreams.clear();
  }

  readonly check: ApiMethod = (request, _context, done) => {
    if (decodeServiceName(request) === "") done({ kind: "ok", bytes: this.#currentStatus() });
    else return fail(done, "unknown-service");
  };

  readonly watch: StreamMethod = (_context, sink) => ({
    receive: (request) => {
      // The gRPC health protocol requires the stream to stay open for an unknown service, because the service
      // might be registered later. In this server that never happens.
      if (decodeServiceName(request) !== "") sink.send(encodeStatus(ServingStatus.SERVICE_UNKNOWN));
      else {
        sink.send(this.#currentStatus());
        if (!this.#isServing) return sink.end();
      }
      this.#watchStreams.add(sink);
    },
    endOfRequests: () => undefined,
    drained: () => undefined,
    cancel: () => void this.#watchStreams.delete(sink),
  });

  #currentStatus(): Uint8Array {
    return encodeStatus(this.#isServing ? ServingStatus.SERVING : ServingStatus.NOT_SERVING);
  }
}

function encodeStatus(status: grpc.health.v1.HealthCheckResponse.ServingStatus): Uint8Array {
  return HealthCheckResponse.encode({ status }).finish();
}

/** Returns the service name in a health check request, or `undefined` if the request can't be decoded. */
function decodeServiceName(request: Uint8Array): string | undefined {
  try {
    return HealthCheckRequest.decode(request).service;
  } catch {
    return undefined;
  }
}
