import { LATENCY_SECONDS, type Clock, type Histogram, type Instant } from "@quorate/base";
import { GrpcCode, GO_CODE_NAMES } from "@quorate/grpc";
import { rpcSchemaOf, type RpcSchema } from "@quorate/protocol";
import { telemetryFailed, type Counter, type Labels, type MetricRegistry } from "@quorate/telemetry";
import type { ApiMethod } from "../../call/api-method";
import { toClientStatus } from "../../call/request-failure";
import { MessageMeter, type MessageCounters } from "./message-meter";
import { RequestDurations, requestTypeOf } from "./request-durations";

/** The names of go-grpc-prometheus, which etcd's dashboards and alerts use. */
const RPC_NAMES = { prefix: "grpc_server", codeLabel: "grpc_code", showsAllCodes: true };
const NATS_NAMES = { prefix: "quorate_nats", codeLabel: "code", showsAllCodes: false };

/**
 * The meters of a gateway, one for each method. HTTP/JSON calls count as gRPC calls, because etcd's JSON
 * gateway makes gRPC calls.
 */
export class CallMeters {
  readonly #rpcs = new Map<string, CallMeter>();
  readonly #durations = new Map<string, RequestDurations>();
  readonly #bytes: Pick<MessageCounters, "receivedBytes" | "sentBytes">;

  constructor(private readonly dependencies: CallMeterDependencies) {
    const { registry } = dependencies;
    this.#bytes = {
      receivedBytes: registry.counter(
        "etcd_network_client_grpc_received_bytes_total",
        "Bytes of the messages from clients, over gRPC and HTTP/JSON.",
      ),
      sentBytes: registry.counter(
        "etcd_network_client_grpc_sent_bytes_total",
        "Bytes of the messages to clients, over gRPC and HTTP/JSON.",
      ),
    };
  }

  /**
   * Returns the meter of a gRPC method.
   *
   * @param name Its full name, such as `etcdserverpb.KV/Range`.
   */
  forRpc(name: string): CallMeter {
    let meter = this.#rpcs.get(name);
    if (meter === undefined) {
      meter = new CallMeter(RPC_NAMES, labelsOf(name), this.#dependenciesOf(name));
      this.#rpcs.set(name, meter);
    }
    return meter;
  }

  /**
   * Creates the message meter of a gRPC method. Call it only once for each method.
   *
   * @param name Its full name, such as `etcdserverpb.KV/Range`.
   */
  createMessageMeter(name: string): MessageMeter {
    const { registry } = this.dependencies;
    const labels = labelsOf(name);
    return new MessageMeter({
      ...this.#bytes,
      received: registry.counter("grpc_server_msg_received_total", "Messages from clients.", labels),
      sent: registry.counter("grpc_server_msg_sent_total", "Messages to clients.", labels),
    });
  }

  /** Creates the meter of a NATS method. Call it only once for each method. */
  createNatsMeter(service: string, method: string, rpc = ""): CallMeter {
    return new CallMeter(NATS_NAMES, { service, method }, this.#dependenciesOf(rpc));
  }

  /**
   * Returns the dependencies of a method's meter. As in etcd, the durations of a request type are exported
   * from its first call on.
   */
  #dependenciesOf(rpc: string): CallMeterDependencies {
    const type = requestTypeOf(rpc);
    if (type === undefined) return this.dependencies;
    const durations = (): RequestDurations => {
      if (!this.#durations.has(type))
        this.#durations.set(type, new RequestDurations().register(this.dependencies.registry, type));
      return this.#durations.get(type)!;
    };
    return { ...this.dependencies, durations };
  }
}

function labelsOf(name: string): Labels {
  const [service = "", method = ""] = name.split("/");
  return { grpc_type: grpcTypeLabel(rpcSchemaOf(name)), grpc_service: service, grpc_method: method };
}

function grpcTypeLabel({ requestStream, responseStream }: RpcSchema): string {
  if (!responseStream) return requestStream ? "client_stream" : "unary";
  return requestStream ? "bidi_stream" : "server_stream";
}

/** The parts of the metric names that differ between gRPC and NATS. */
export interface CallMetricNames {
  readonly prefix: string;
  readonly codeLabel: string;
  /**
   * Shows every code with 0 before it occurs, so that `rate()` doesn't miss the first failure. Otherwise only
   * OK.
   */
  readonly showsAllCodes: boolean;
}

export interface CallMeterDependencies {
  readonly registry: MetricRegistry;
  readonly clock: Clock;
  /** Returns the histograms for etcd's request durations. Set if etcd times this method, and called once. */
  readonly durations?: () => RequestDurations;
}

/** Counts the calls of one method: how many started, ended with which code, and how long they took. */
export class CallMeter {
  readonly #started: Counter;
  readonly #seconds: Histogram;
  readonly #handled: Counter[] = [];
  #durations: RequestDurations | undefined;

  constructor(
    private readonly names: CallMetricNames,
    private readonly labels: Labels,
    private readonly dependencies: CallMeterDependencies,
  ) {
    const { registry } = dependencies;
    const { prefix } = names;
    this.#started = registry.counter(`${prefix}_started_total`, "Calls that began.", labels);
    this.#seconds = registry.histogram(
      `${prefix}_handling_seconds`,
      "Latency of calls: time from the start of a call to its answer.",
      LATENCY_SECONDS,
      labels,
    );
    this.#handledCounter(GrpcCode.OK); // shows the metric with 0 before the first call
    if (names.showsAllCodes) for (const code of GO_CODE_NAMES.keys()) this.#handledCounter(code);
  }

  /** Counts the start of a call, and returns the start time for {@link end}. */
  start(): Instant {
    this.#started.value += 1;
    return this.dependencies.clock.now();
  }

  end(startedAt: Instant, code: number): void {
    try {
      const seconds = (this.dependencies.clock.now() - startedAt) / 1000;
      this.#seconds.observe(seconds);
      (this.#durations ??= this.dependencies.durations?.())?.observe(seconds, code === GrpcCode.OK);
      this.#handledCounter(code).value += 1;
    } catch (error) {
      telemetryFailed("metrics", error);
    }
  }

  /** Registers the counter of a code when it is first needed. */
  #handledCounter(code: number): Counter {
    const existing = this.#handled[code];
    if (existing !== undefined) return existing;
    const { prefix, codeLabel } = this.names;
    const labels = { ...this.labels, [codeLabel]: GO_CODE_NAMES[code] ?? `Code(${code})` };
    const counter = this.dependencies.registry.counter(
      `${prefix}_handled_total`,
      "Calls that ended, by status code.",
      labels,
    );
    this.#handled[code] = counter;
    return counter;
  }
}

/** Counts the calls of `method`. An abandoned call counts as Canceled. */
export function metered(method: ApiMethod, meter: CallMeter): ApiMethod {
  return (request, context, done) => {
    const startedAt = meter.start();
    let open = true;
    const end = (code: number): void => {
      if (open) meter.end(startedAt, code);
      open = false;
    };
    const pending = method(request, context, (outcome) => {
      end(outcome.kind === "ok" ? GrpcCode.OK : toClientStatus(outcome.failure).code);
      done(outcome);
    });
    if (pending === undefined) return undefined;
    return {
      abandon: () => {
        end(GrpcCode.CANCELLED);
        pending.abandon();
      },
    };
  };
}
