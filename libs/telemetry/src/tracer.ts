import type { TraceContext } from "./trace-context";

export type SpanAttributes = Readonly<Record<string, string | number | boolean>>;

export interface SpanOptions {
  /** Kind of the span in OpenTelemetry. Default: "internal". */
  readonly kind?: "internal" | "server" | "client" | "producer" | "consumer";
  /** Contexts of other traces that this span belongs to, such as the requests of a batch. */
  readonly links?: readonly TraceContext[];
}

/** One timed step of a sampled request. */
export interface Span {
  /** The span's trace context. Pass it on as the parent of the next step's span. */
  readonly context: TraceContext;
  setAttribute(name: string, value: string | number | boolean): void;
  /**
   * Marks the span as failed. It must still be ended.
   *
   * @param error An exception, or a short code that becomes `error.type`.
   */
  fail(error: unknown): void;
  /** Ends the span. Idempotent. */
  end(): void;
}

/**
 * Creates spans for sampled requests. For an unsampled request the methods return `undefined`, which costs
 * almost nothing: the sampling decision is made once, before the OpenTelemetry SDK is called. Trace contexts
 * are passed explicitly, as arguments.
 */
export interface Tracer {
  /** False if this tracer never makes a span. */
  readonly enabled: boolean;
  /**
   * Decides whether a request is sampled, and starts its first span.
   *
   * @param incomingContext The context that the client sent.
   * @param attributes Called only for a sampled request.
   * @returns `undefined` if the request is not sampled. Without a context, later steps make no spans either.
   */
  startRequest(
    name: string,
    incomingContext: TraceContext | undefined,
    attributes?: () => SpanAttributes,
    options?: SpanOptions,
  ): Span | undefined;
  /**
   * Starts a further span of a request; returns `undefined` if the request is not sampled. Never begins a
   * trace.
   */
  startSpan(
    name: string,
    parent: TraceContext | undefined,
    attributes?: () => SpanAttributes,
    options?: SpanOptions,
  ): Span | undefined;
}

/** The tracer of a process without tracing. */
export const NO_TRACER: Tracer = Object.freeze({
  enabled: false,
  startRequest: () => undefined,
  startSpan: () => undefined,
});
