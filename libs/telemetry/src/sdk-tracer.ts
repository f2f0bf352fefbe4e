import {
  ROOT_CONTEXT,
  SpanKind,
  SpanStatusCode,
  TraceFlags,
  trace,
  type Context,
  type Span as ApiSpan,
  type SpanContext,
  type Tracer as ApiTracer,
} from "@opentelemetry/api";
import { guardTelemetry, telemetryFailed } from "./guard-telemetry";
import type { Sampler } from "./sampling";
import { formatTraceContext, traceIdsOf, type TraceContext } from "./trace-context";
import type { Span, SpanAttributes, SpanOptions, Tracer } from "./tracer";

/**
 * Creates spans with an OpenTelemetry tracer. This class makes the sampling decision itself, so the wrapped
 * tracer must record every span.
 */
export class SdkTracer implements Tracer {
  readonly enabled = true;
  readonly #tracer: ApiTracer;
  readonly #sampler: Sampler;

  constructor(dependencies: { readonly tracer: ApiTracer; readonly sampler: Sampler }) {
    this.#tracer = dependencies.tracer;
    this.#sampler = dependencies.sampler;
  }

  startRequest(
    name: string,
    incomingContext: TraceContext | undefined,
    attributes?: () => SpanAttributes,
    options?: SpanOptions,
  ): Span | undefined {
    try {
      if (!this.#sampler(incomingContext)) return undefined;
      return this.#start(name, incomingContext, attributes, options);
    } catch (error) {
      return telemetryFailed("tracing", error);
    }
  }

  startSpan(
    name: string,
    parent: TraceContext | undefined,
    attributes?: () => SpanAttributes,
    options?: SpanOptions,
  ): Span | undefined {
    if (parent === undefined || traceIdsOf(parent)?.sampled !== true) return undefined;
    return guardTelemetry("tracing", () => this.#start(name, parent, attributes, options));
  }

  #start(
    name: string,
    parent: TraceContext | undefined,
    attributes: (() => SpanAttributes) | undefined,
    options: SpanOptions | undefined,
  ): Span {
    const span = this.#tracer.startSpan(
      name,
      {
        kind: SpanKind[SPAN_KIND_NAMES[options?.kind ?? "internal"]],
        attributes: attributes?.() ?? {},
        links: (options?.links ?? [])
          .flatMap((link) => spanContextOf(link) ?? [])
          .map((context) => ({ context })),
      },
      parentContext(parent),
    );
    return new SdkSpan(span);
  }
}

class SdkSpan implements Span {
  readonly context: TraceContext;
  readonly #span: ApiSpan;
  #ended = false;

  constructor(span: ApiSpan) {
    const { traceId, spanId } = span.spanContext();
    this.context = formatTraceContext({ traceId, spanId, sampled: true });
    this.#span = span;
  }

  setAttribute(name: string, value: string | number | boolean): void {
    guardTelemetry("tracing", () => this.#span.setAttribute(name, value));
  }

  fail(error: unknown): void {
    try {
      const exception = error instanceof Error ? error : String(error);
      this.#span.setAttribute("error.type", exception instanceof Error ? exception.name : exception);
      if (exception instanceof Error) this.#span.recordException(exception);
      this.#span.setStatus({
        code: SpanStatusCode.ERROR,
        message: exception instanceof Error ? exception.message : exception,
      });
    } catch (error) {
      telemetryFailed("tracing", error);
    }
  }

  end(): void {
    if (this.#ended) return; // ending a span twice would make the SDK log a warning
    this.#ended = true;
    guardTelemetry("tracing", () => this.#span.end());
  }
}

/**
 * Maps span kinds to the member names of the enum `SpanKind`. The map holds names rather than enum values,
 * because the first use of an enum value would load OpenTelemetry.
 */
const SPAN_KIND_NAMES: Readonly<Record<NonNullable<SpanOptions["kind"]>, keyof typeof SpanKind>> = {
  internal: "INTERNAL",
  server: "SERVER",
  client: "CLIENT",
  producer: "PRODUCER",
  consumer: "CONSUMER",
};

function parentContext(parent: TraceContext | undefined): Context {
  const remoteSpanContext = parent === undefined ? undefined : spanContextOf(parent);
  return remoteSpanContext === undefined
    ? ROOT_CONTEXT
    : trace.setSpanContext(ROOT_CONTEXT, remoteSpanContext);
}

function spanContextOf(context: TraceContext): SpanContext | undefined {
  const ids = traceIdsOf(context);
  if (ids === undefined) return undefined;
  const traceFlags = ids.sampled ? TraceFlags.SAMPLED : TraceFlags.NONE;
  return { traceId: ids.traceId, spanId: ids.spanId, traceFlags, isRemote: true };
}
