import { grpc } from "@quorate/protocol";
import { type ApiMethod, fail } from "../call/api-method";
import type { StreamMethod, StreamSink } from "../call/stream-method";

const { HealthCheckRequest, HealthCheckResponse } = grpc.health.v1;
const { ServingStatus } = HealthCheckResponse;

/**
 * `grpc.health.v1.Health`. As in etcd, only the empty service name is known. It stands for this process and
 * not for the cluster: a load balancer that drops all gateways while there is no leader would also cut off
 * stale reads.
 */
export class HealthService {
  readonly #watchers = new Set<StreamSink>();
  #serving = true;

  /**
   * Tells watchers that this process stops serving, and ends their streams. Open streams would delay the
   * server's end.
   */
  stop(): void {
    this.#serving = false;
    for (const watcher of this.#watchers) {
      watcher.send(this.#currentStatus());
      watcher.end();
    }
    this.#watchers.clear();
  }

  readonly check: ApiMethod = (request, _context, done) => {
    if (serviceNameOf(request) === "") done({ kind: "ok", bytes: this.#currentStatus() });
    else return fail(done, "unknown-service");
  };

  readonly watch: StreamMethod = (_context, sink) => ({
    receive: (request) => {
      // The protocol keeps the stream open, because an unknown service may appear later. Here none will.
      if (serviceNameOf(request) !== "") sink.send(encodeStatus(ServingStatus.SERVICE_UNKNOWN));
      else {
        sink.send(this.#currentStatus());
        if (!this.#serving) return sink.end();
      }
      this.#watchers.add(sink);
    },
    endOfRequests: () => undefined,
    drained: () => undefined,
    cancel: () => void this.#watchers.delete(sink),
  });

  #currentStatus(): Uint8Array {
    return encodeStatus(this.#serving ? ServingStatus.SERVING : ServingStatus.NOT_SERVING);
  }
}

function encodeStatus(status: grpc.health.v1.HealthCheckResponse.ServingStatus): Uint8Array {
  return HealthCheckResponse.encode({ status }).finish();
}

/** Returns `undefined` if the request can't be decoded. */
function serviceNameOf(request: Uint8Array): string | undefined {
  try {
    return HealthCheckRequest.decode(request).service;
  } catch {
    return undefined;
  }
}
