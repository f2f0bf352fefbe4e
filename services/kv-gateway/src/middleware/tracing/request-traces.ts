// The gateway decides once for each request whether it is sampled, before any check can refuse it. Everything
// further down only asks whether the call's context has a `trace`. So neither the steps of an unsampled
// request nor the gateway's own calls begin a trace.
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
 * Gives each sampled request a span, whatever its protocol. Without tracing, it returns the methods as they
 * are.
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
      const span = this.#start(operation, context);
      return span === undefined
        ? method(request, context, done)
        : tracedMethod(span, method)(request, context, done);
    };
  }

  /**
   * The calls of a batch have their own spans and sampling decisions. This adds their spans if the whole
   * batch is refused.
   */
  batch(method: ApiMethod): ApiMethod {
    if (!this.tracer.enabled) return method;
    return (request, context, done) =>
      method(request, context, (outcome) => {
        if (outcome.kind === "failed") this.#batchRefused(request, context, outcome.failure);
        done(outcome);
      });
  }

  stream(name: string, method: StreamMethod): StreamMethod {
    if (!this.#isTraced(name)) return method;
    const operation = name === WATCH_OPERATION.method ? WATCH_OPERATION : operationOf(name);
    const { streams } = DESCRIBED_OPERATIONS[name]!;
    if (streams === "requests") return this.#traceEarlyFailure(operation, method);
    return (context, sink) => {
      const span = this.#start(operation, context);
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
          if (streams === "endlessly") span.end();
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
      const span = this.#start(WATCH_OPERATION, context);
      span?.describeWatch(key, context.watchable);
      return span;
    };
  }

  /**
   * Streams of watchers and of renewals last for days, and their requests have spans. A stream gets one if it
   * fails before any response.
   */
  #traceEarlyFailure(operation: TracedOperation, method: StreamMethod): StreamMethod {
    return (context, sink) =>
      method(
        context,
        withEndListener(sink, (failure, isFirst) => {
          if (failure !== undefined && isFirst) this.#start(operation, context)?.end(failure);
        }),
      );
  }

  #batchRefused(request: Uint8Array, context: CallContext, failure: RequestFailure): void {
    for (const { kind, bytes, traceparent = context.traceparent } of tryDecode(decodeBatchRequest, request) ??
      []) {
      const span = this.#start(operationOf(batchOperation(kind)), { ...context, traceparent });
      span?.received(bytes);
      span?.end(failure);
    }
  }

  /** Whether a method is traced. Health checks have no description, and get no spans. */
  #isTraced(name: string): boolean {
    return this.tracer.enabled && name in DESCRIBED_OPERATIONS;
  }

  #start(operation: TracedOperation, context: CallContext): ServerSpan | undefined {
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
    const pending = method(request, withTrace(span, context), (outcome) => {
      span.endWithOutcome(request, outcome);
      if (outcome.kind !== "failed") return done(outcome);
      done({ ...outcome, failure: { ...outcome.failure, traceparent: span.context } });
    });
    const abandon = (): void => {
      span.received(request);
      span.endAsAbandoned();
      pending?.abandon();
    };
    return pending && { abandon };
  };
}

/**
 * Wraps a sink so that its end is reported.
 *
 * @param ended Gets `isFirst` if nothing was sent to the caller before this end.
 */
function withEndListener(
  sink: StreamSink,
  ended: (failure: RequestFailure | undefined, isFirst: boolean) => void,
): StreamSink {
  let isFirst = true;
  return {
    send: (response, followingBytes) => {
      isFirst = false;
      return sink.send(response, followingBytes);
    },
    sendShared: (shared) => sink.sendShared(shared),
    pause: () => sink.pause(),
    resume: () => sink.resume(),
    end: (failure) => {
      ended(failure, isFirst);
      isFirst = false;
      sink.end(failure);
    },
  };
}
