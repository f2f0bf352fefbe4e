import { AsyncLocalStorage } from "node:async_hooks";
import { rejectOptions } from "./options";

// This module uses the application's own OpenTelemetry without importing it. Every copy of
// `@opentelemetry/api` 1.x uses these two symbols. The first holds the registered context manager and tracer
// provider on `globalThis`. The second is the key of the span within a context.
const OTEL_API_KEY = Symbol.for("opentelemetry.js.api.1");
const OTEL_SPAN_KEY = Symbol.for("OpenTelemetry Context Key SPAN");

interface SpanContext {
  readonly traceId: string;
  readonly spanId: string;
  readonly traceFlags: number;
  readonly isRemote?: boolean;
}

export type Attributes = Readonly<Record<string, string>>;

export interface Span {
  spanContext(): SpanContext;
  isRecording(): boolean;
  setAttribute(name: string, value: string | number): unknown;
  addEvent(name: string, attributes: Attributes): unknown;
  setStatus(status: { readonly code: number }): unknown;
  end(): unknown;
}

/** The arguments for starting a span. */
export interface SpanStart {
  readonly name: string;
  readonly kind: "client" | "producer" | "consumer";
  readonly attributes: Attributes;
  /**
   * The trace context of the operation in another process that caused this span. It becomes the new span's
   * parent, in place of the active span. It is also added as a span link.
   */
  readonly cause?: string | undefined;
}

/** The numbers of OpenTelemetry's `SpanKind`. */
const SPAN_KINDS = { client: 2, producer: 3, consumer: 4 } as const;
const INVALID_TRACE_ID = "0".repeat(32);

interface OtelGlobals {
  readonly context?: ContextManager;
  readonly trace?: { getTracer(name: string): { startSpan(name: string, options: object): Span } };
}

interface OtelContext {
  getValue(key: symbol): Span | undefined;
  setValue(key: symbol, value: unknown): OtelContext;
}

interface ContextManager {
  active(): OtelContext;
  with<T>(context: OtelContext, work: () => T): T;
}

/** An object, such as a watch event, that carries the trace context of the write that caused it. */
export interface Traced {
  /** The W3C trace context of the write, if it was sampled. See {@link inTraceOf}. */
  readonly traceparent?: string | undefined;
}

/** Matches a W3C `traceparent`: version, trace id, span id and flags. */
export const TRACEPARENT = /^[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}$/;

/** Returns whether a trace context has the `sampled` flag, which is its lowest bit. */
export function isSampled(traceparent: string | undefined): boolean {
  return typeof traceparent === "string" && "13579bdf".includes(traceparent.slice(-1));
}

export function traceIdOf(traceparent: string): string {
  return traceparent.slice(3, 35);
}

/**
 * Calls a tracing function, and returns `undefined` if it throws. A fault in the application's tracer must
 * not fail a call.
 */
export function ignoreErrors<T>(tracingCall: () => T): T | undefined {
  try {
    return tracingCall();
  } catch {
    return undefined;
  }
}

function otelGlobals(): OtelGlobals | undefined {
  return (globalThis as { [OTEL_API_KEY]?: OtelGlobals })[OTEL_API_KEY];
}

export function hasTracer(): boolean {
  return otelGlobals()?.trace !== undefined;
}

/** Returns the W3C trace context of OpenTelemetry's active span. */
export function activeTraceparent(): string | undefined {
  return traceparentOf(otelGlobals()?.context?.active().getValue(OTEL_SPAN_KEY));
}

/**
 * Returns a span's W3C trace context. Returns `undefined` for the placeholder span that OpenTelemetry creates
 * while tracing is suppressed.
 */
export function traceparentOf(span: Span | undefined): string | undefined {
  if (span === undefined) return undefined;
  const { traceId, spanId, traceFlags } = span.spanContext();
  return traceId === INVALID_TRACE_ID ? undefined : `00-${traceId}-${spanId}-0${traceFlags & 1}`;
}

export function startSpan({ name, kind, attributes, cause }: SpanStart): Span | undefined {
  const links = cause === undefined ? [] : [{ context: remoteContext(cause) }];
  const startWithTracer = (): Span | undefined =>
    otelGlobals()
      ?.trace?.getTracer("@quorate/client")
      .startSpan(name, { kind: SPAN_KINDS[kind], attributes, links });
  return cause === undefined ? startWithTracer() : inTrace(cause, startWithTracer);
}

export function inSpan<T>(span: object, work: () => T): T {
  const contextManager = otelGlobals()?.context;
  const context = ignoreErrors(() => contextManager?.active().setValue(OTEL_SPAN_KEY, span));
  return context === undefined ? work() : contextManager!.with(context, work);
}

export function inTrace<T>(traceparent: string, work: () => T): T {
  return inSpan(remoteSpan(remoteContext(traceparent)), work);
}

function remoteContext(traceparent: string): SpanContext {
  const [, traceId = "", spanId = ""] = traceparent.split("-");
  return { traceId, spanId, traceFlags: Number(isSampled(traceparent)), isRemote: true };
}

/**
 * Runs `work` in the trace of the write that caused an event, so that the spans and client calls of `work`
 * continue that trace. Without OpenTelemetry, or if the write was not sampled, `work` simply runs.
 */
export function inTraceOf<T>({ traceparent }: Traced, work: () => T): T {
  return isSampled(traceparent) && TRACEPARENT.test(traceparent!) ? inTrace(traceparent!, work) : work();
}

const checkForEachOptions = rejectOptions("forEach", { signal: "Give it to the watch or the informer." });

/**
 * Calls `handler` for one event after the other, each in the trace of the write that caused the event. If the
 * handler throws, the iteration ends.
 */
export async function forEachInTrace<E extends Traced>(
  events: AsyncIterable<E>,
  handler: (event: E) => unknown,
  extraArgument?: unknown,
): Promise<void> {
  checkForEachOptions(extraArgument);
  // Restore the caller's async context for each event. Otherwise a handler that calls `enterWith` would leak
  // its context to the handler of the next event.
  const inCallersContext = AsyncLocalStorage.snapshot();
  for await (const event of events) await inCallersContext(() => inTraceOf(event, () => handler(event)));
}

/**
 * Returns a non-recording span that stands for a span of another process. Like OpenTelemetry's
 * `NonRecordingSpan`, it ignores all changes.
 */
function remoteSpan(context: SpanContext): object {
  const returnSpan = (): object => span;
  const span = {
    spanContext: () => context,
    isRecording: () => false,
    setAttribute: returnSpan,
    setAttributes: returnSpan,
    addEvent: returnSpan,
    addLink: returnSpan,
    addLinks: returnSpan,
    setStatus: returnSpan,
    updateName: returnSpan,
    recordException: returnSpan,
    end: returnSpan,
  };
  return span;
}
