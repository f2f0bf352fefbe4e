import { LATENCY_BUCKETS_SECONDS, type Clock, type Histogram, type Instant } from "@quorate/base";
import { GrpcCode, GO_CODE_NAMES } from "@quorate/grpc";
import { rpcSchemaOf, type RpcSchema } from "@quorate/protocol";
import { telemetryFailed, type Counter, type Labels, type MetricRegistry } from "@quorate/telemetry";
import type { ApiMethod } from "../../call/api-method";
import { toClientStatus } from "../../call/request-failure";
import { MessageMeter, type MessageCounters } from "./message-meter";
import { RequestDurations, requestTypeOf } from "./request-durations";

/**
 * The metric names for gRPC calls. They are those of go-grpc-prometheus, which etcd's dashboards and alerts
 * use.
 */
const GRPC_METRIC_NAMES = { prefix: "grpc_server", codeLabel: "grpc_code", showsAllCodes: true };
const NATS_METRIC_NAMES = { prefix: "quorate_nats", codeLabel: "code", showsAllCodes: false };

/**
 * Holds a gateway's meters, one for each method. A meter counts and times calls. HTTP/JSON calls count as
 * gRPC calls, because etcd's JSON gateway makes gRPC calls.
 */
export class CallMeters {
  readonly #metersByRpc = new Map<string, CallMeter>();
  readonly #durationsByRequestType = new Map<string, RequestDurations>();
  readonly #byteCounters: Pick<MessageCounters, "receivedBytes" | "sentBytes">;

  constructor(private readonly dependencies: CallMeterDependencies) {
    const { registry } = dependencies;
    this.#byteCounters = {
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
    let meter = this.#metersByRpc.get(name);
    if (meter === undefined) {
      meter = new CallMeter(GRPC_METRIC_NAMES, labelsOf(name), this.#dependenciesOf(name));
      this.#metersByRpc.set(name, meter);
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
      ...this.#byteCounters,
      received: registry.counter("grpc_server_msg_received_total", "Messages from clients.", labels),
      sent: registry.counter("grpc_server_msg_sent_total", "Messages to clients.", labels),
    });
  }

  /** Creates the meter of a NATS method. Call it only once for each method. */
  createNatsMeter(service: string, method: string, rpcName = ""): CallMeter {
    return new CallMeter(NATS_METRIC_NAMES, { service, method }, this.#dependenciesOf(rpcName));
  }

  /**
   * Returns the dependencies for a method's meter. As in etcd, the duration histogram of a request type is
   * registered only when that type is first called.
   */
  #dependenciesOf(rpcName: string): CallMeterDependencies {
    const requestType = requestTypeOf(rpcName);
    if (requestType === undefined) return this.dependencies;
    const getDurations = (): RequestDurations => {
      if (!this.#durationsByRequestType.has(requestType))
        this.#durationsByRequestType.set(
          requestType,
          new RequestDurations().register(this.dependencies.registry, requestType),
        );
      return this.#durationsByRequestType.get(requestType)!;
    };
    return { ...this.dependencies, durations: getDurations };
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
  /** The start of each metric's name, such as `grpc_server`. */
  readonly prefix: string;
  /** The name of the label that holds the status code. */
  readonly codeLabel: string;
  /**
   * If true, a counter is exported for every status code from the start, so that Prometheus' `rate()` doesn't
   * miss the first failure. If false, only the counter for OK is.
   */
  readonly showsAllCodes: boolean;
}

export interface CallMeterDependencies {
  readonly registry: MetricRegistry;
  readonly clock: Clock;
  /**
   * Returns this method's histograms in etcd's request duration metric. It is set only if etcd times this
   * method. The meter calls it once.
   */
  readonly durations?: () => RequestDurations;
}

/** Counts the calls of one method: how many started, ended with which code, and how long they took. */
export class CallMeter {
  readonly #startedCounter: Counter;
  readonly #latencyHistogram: Histogram;
  readonly #handledCountersByCode: Counter[] = [];
  #durations: RequestDurations | undefined;

  constructor(
    private readonly names: CallMetricNames,
    private readonly labels: Labels,
    private readonly dependencies: CallMeterDependencies,
  ) {
    const { registry } = dependencies;
    const { prefix } = names;
    this.#startedCounter = registry.counter(`${prefix}_started_total`, "Calls that began.", labels);
    this.#latencyHistogram = registry.histogram(
      `${prefix}_handling_seconds`,
      "Latency of calls: time from the start of a call to its answer.",
      LATENCY_BUCKETS_SECONDS,
      labels,
    );
    this.#handledCounter(GrpcCode.OK); // shows the metric with 0 before the first call
    if (names.showsAllCodes) for (const code of GO_CODE_NAMES.keys()) this.#handledCounter(code);
  }

  /** Counts the start of a call, and returns the start time for {@link end}. */
  start(): Instant {
    this.#startedCounter.value += 1;
    return this.dependencies.clock.now();
  }

  end(startedAt: Instant, code: number): void {
    try {
      const seconds = (this.dependencies.clock.now() - startedAt) / 1000;
      this.#latencyHistogram.observe(seconds);
      (this.#durations ??= this.dependencies.durations?.())?.observe(seconds, code === GrpcCode.OK);
      this.#handledCounter(code).value += 1;
    } catch (error) {
      telemetryFailed("metrics", error);
    }
  }

  /** Returns the counter of calls that ended with this status code, and registers it on first use. */
  #handledCounter(code: number): Counter {
    const existing = this.#handledCountersByCode[code];
    if (existing !== undefined) return existing;
    const { prefix, codeLabel } = this.names;
    const labels = { ...this.labels, [codeLabel]: GO_CODE_NAMES[code] ?? `Code(${code})` };
    const counter = this.dependencies.registry.counter(
      `${prefix}_handled_total`,
      "Calls that ended, by status code.",
      labels,
    );
    this.#handledCountersByCode[code] = counter;
    return counter;
  }
}

/** Counts the calls of `method`. An abandoned call counts as Canceled. */
export function metered(method: ApiMethod, meter: CallMeter): ApiMethod {
  return (request, context, done) => {
    const startedAt = meter.start();
    let isRunning = true;
    const recordEnd = (code: number): void => {
      if (isRunning) meter.end(startedAt, code);
      isRunning = false;
    };
    const pendingCall = method(request, context, (outcome) => {
      recordEnd(outcome.kind === "ok" ? GrpcCode.OK : toClientStatus(outcome.failure).code);
      done(outcome);
    });
    if (pendingCall === undefined) return undefined;
    return {
      abandon: () => {
        recordEnd(GrpcCode.CANCELLED);
        pendingCall.abandon();
      },
    };
  };
}
