// The gateway decides once for each request whether it is sampled for tracing, before any check can refuse
// the request. All later code only checks whether the call's context has a `trace`. So the steps of an
// unsampled request never start a trace, and neither do the gateway's own calls.
import type { KeyRange } from "@quorate/mvcc";
import { batchOperation, decodeBatchRequest, spanNameOf, tryDecode } from "@quorate/protocol";
import { parseTraceContext, type Tracer } from "@quorate/telemetry";
import type { ApiMethod, CallContext, CallTrace } from "../../call/api-method";
import type { StreamMethod, StreamSink } from "../../call/stream-method";
import type { RequestFailure } from "../../call/request-failure";
import { DESCRIBED_OPERATIONS } from "../audit/described-operations";
import { ServerSpan, type TracedOperation, type TracingOptions } from "./server-span";

const SERVER_SPAN_OPTIONS = { kind: "server" } as const;
const WATCH_OPERATION: TracedOperation = { method: "etcdserverpb.Watch/Watch", name: "watch.create" };

/**
 * Creates a trace span for each sampled request, over any protocol. If tracing is off, its wrappers return
 * the methods unchanged.
 */
export class RequestTraces {
  constructor(
    private readonly options: TracingOptions,
    private readonly tracer: Tracer,
  ) {}

  /**
   * Wraps a method with tracing.
   *
   * @param name The full name of the method, such as `etcdserverpb.KV/Put`.
   */
  method(name: string, method: ApiMethod): ApiMethod {
    if (!this.#isTraced(name)) return method;
    const operation = operationOf(name);
    return (request, context, done) => {
      const span = this.#startSpan(operation, context);
      return span === undefined
        ? method(request, context, done)
        : tracedMethod(span, method)(request, context, done);
    };
  }

  /**
   * Wraps the batch method with tracing. That method carries several calls in one request, and each call
   * normally gets its own span when it runs. If the whole batch is refused, the calls never run, so this
   * wrapper creates their spans.
   */
  batch(method: ApiMethod): ApiMethod {
    if (!this.tracer.enabled) return method;
    return (request, context, done) =>
      method(request, context, (outcome) => {
        if (outcome.kind === "failed") this.#traceRefusedBatch(request, context, outcome.failure);
        done(outcome);
      });
  }

  stream(name: string, method: StreamMethod): StreamMethod {
    if (!this.#isTraced(name)) return method;
    const operation = name === WATCH_OPERATION.method ? WATCH_OPERATION : operationOf(name);
    const { streams: streamingMode } = DESCRIBED_OPERATIONS[name]!;
    if (streamingMode === "requests") return this.#traceEarlyFailure(operation, method);
    return (context, sink) => {
      const span = this.#startSpan(operation, context);
      if (span === undefined) return method(context, sink);
      const stream = method(
        withTrace(span, context),
        withEndListener(sink, (failure) => span.end(failure)),
      );
      return {
        receive: (request) => {
          span.received(request);
          stream.receive(request);
        },
        endOfRequests: () => stream.endOfRequests(),
        drained: () => stream.drained(),
        cancel: () => {
          if (streamingMode === "endlessly") span.end();
          else span.endAsAbandoned();
          stream.cancel();
        },
      };
    };
  }

  /** Returns a function that starts the span of each new watcher on a stream; `undefined` without tracing. */
  watcherSpanStarter(context: CallContext): ((range: KeyRange) => CallTrace | undefined) | undefined {
    if (!this.tracer.enabled) return undefined;
    return ({ key }) => {
      const span = this.#startSpan(WATCH_OPERATION, context);
      span?.describeWatch(key, context.watchable);
      return span;
    };
  }

  /**
   * Wraps a watch or keep-alive stream with tracing. Such a stream may last for days, so only its individual
   * requests get spans. The stream itself gets a span only if it fails before its first response.
   */
  #traceEarlyFailure(operation: TracedOperation, method: StreamMethod): StreamMethod {
    return (context, sink) =>
      method(
        context,
        withEndListener(sink, (failure, isBeforeFirstResponse) => {
          if (failure !== undefined && isBeforeFirstResponse)
            this.#startSpan(operation, context)?.end(failure);
        }),
      );
  }

  #traceRefusedBatch(request: Uint8Array, context: CallContext, failure: RequestFailure): void {
    for (const { kind, bytes, traceparent = context.traceparent } of tryDecode(decodeBatchRequest, request) ??
      []) {
      const span = this.#startSpan(operationOf(batchOperation(kind)), { ...context, traceparent });
      span?.received(bytes);
      span?.end(failure);
    }
  }

  /** Whether a method is traced. Health checks are not in `DESCRIBED_OPERATIONS`, and so get no spans. */
  #isTraced(name: string): boolean {
    return this.tracer.enabled && name in DESCRIBED_OPERATIONS;
  }

  #startSpan(operation: TracedOperation, context: CallContext): ServerSpan | undefined {
    const parent = parseTraceContext(context.traceparent);
    const span = this.tracer.startRequest(operation.name, parent, undefined, SERVER_SPAN_OPTIONS);
    return span && new ServerSpan(span, operation, context, this.options);
  }
}

function operationOf(method: string): TracedOperation {
  return { method, name: spanNameOf(method) };
}

function withTrace(trace: CallTrace, context: CallContext): CallContext {
  return { ...context, trace, traceparent: trace.context };
}

function tracedMethod(span: ServerSpan, method: ApiMethod): ApiMethod {
  return (request, context, done) => {
    const pendingCall = method(request, withTrace(span, context), (outcome) => {
      span.endWithOutcome(request, outcome);
      if (outcome.kind !== "failed") return done(outcome);
      done({ ...outcome, failure: { ...outcome.failure, traceparent: span.context } });
    });
    const abandon = (): void => {
      span.received(request);
      span.endAsAbandoned();
      pendingCall?.abandon();
    };
    return pendingCall && { abandon };
  };
}

/**
 * Wraps a sink so that a listener is called when the stream ends.
 *
 * @param onEnded Its second argument is true if no response was sent before the end.
 */
function withEndListener(
  sink: StreamSink,
  onEnded: (failure: RequestFailure | undefined, isBeforeFirstResponse: boolean) => void,
): StreamSink {
  let isBeforeFirstResponse = true;
  return {
    send: (response, followingBytes) => {
      isBeforeFirstResponse = false;
      return sink.send(response, followingBytes);
    },
    sendShared: (shared) => sink.sendShared(shared),
    pause: () => sink.pause(),
    resume: () => sink.resume(),
    end: (failure) => {
      onEnded(failure, isBeforeFirstResponse);
      isBeforeFirstResponse = false;
      sink.end(failure);
    },
  };
}
