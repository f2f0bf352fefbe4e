import { AsyncLocalStorage } from "node:async_hooks";
import { rejectOptions } from "./options";

// Uses the application's own OpenTelemetry without importing it. Every copy of `@opentelemetry/api` 1.x finds
// the registered context manager and tracer provider, and the span of a context, under these two symbols.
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

export interface SpanStart {
  readonly name: string;
  readonly kind: "client" | "producer" | "consumer";
  readonly attributes: Attributes;
  /**
   * A context from another process. It becomes the span's parent, in place of the active span, and its link.
   */
  readonly cause?: string | undefined;
}

/** The numbers of OpenTelemetry's `SpanKind`. */
const SPAN_KINDS = { client: 2, producer: 3, consumer: 4 } as const;
const NO_TRACE_ID = "0".repeat(32);

interface OtelGlobals {
  readonly context?: ContextManager;
  readonly trace?: { getTracer(name: string): { startSpan(name: string, options: object): Span } };
}

interface Context {
  getValue(key: symbol): Span | undefined;
  setValue(key: symbol, value: unknown): Context;
}

interface ContextManager {
  active(): Context;
  with<T>(context: Context, work: () => T): T;
}

/** Something that a write has caused, such as an event. */
export interface Traced {
  /** The W3C trace context of the write, if it was sampled. See {@link inTraceOf}. */
  readonly traceparent?: string | undefined;
}

export const TRACEPARENT = /^[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}$/;

/** Returns whether a trace context has the `sampled` flag, which is its lowest bit. */
export function isSampled(traceparent: string | undefined): boolean {
  return typeof traceparent === "string" && "13579bdf".includes(traceparent.slice(-1));
}

export function traceIdOf(traceparent: string): string {
  return traceparent.slice(3, 35);
}

/** Returns `undefined` if `observe` throws: a fault of the application's tracer must not fail a call. */
export function ignoreErrors<T>(observe: () => T): T | undefined {
  try {
    return observe();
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

/** Returns `undefined` for the placeholder that OpenTelemetry makes while tracing is suppressed. */
export function traceparentOf(span: Span | undefined): string | undefined {
  if (span === undefined) return undefined;
  const { traceId, spanId, traceFlags } = span.spanContext();
  return traceId === NO_TRACE_ID ? undefined : `00-${traceId}-${spanId}-0${traceFlags & 1}`;
}

export function startSpan({ name, kind, attributes, cause }: SpanStart): Span | undefined {
  const links = cause === undefined ? [] : [{ context: remoteContext(cause) }];
  const start = (): Span | undefined =>
    otelGlobals()
      ?.trace?.getTracer("@quorate/client")
      .startSpan(name, { kind: SPAN_KINDS[kind], attributes, links });
  return cause === undefined ? start() : inTrace(cause, start);
}

export function inSpan<T>(span: object, work: () => T): T {
  const manager = otelGlobals()?.context;
  const context = ignoreErrors(() => manager?.active().setValue(OTEL_SPAN_KEY, span));
  return context === undefined ? work() : manager!.with(context, work);
}

export function inTrace<T>(traceparent: string, work: () => T): T {
  return inSpan(remoteSpan(remoteContext(traceparent)), work);
}

function remoteContext(traceparent: string): SpanContext {
  const [, traceId = "", spanId = ""] = traceparent.split("-");
  return { traceId, spanId, traceFlags: Number(isSampled(traceparent)), isRemote: true };
}

/**
 * Runs `work` in the trace of the write that caused an event: its spans and its calls of a client continue
 * that trace. Without OpenTelemetry, or if the write was not sampled, it only runs `work`.
 */
export function inTraceOf<T>({ traceparent }: Traced, work: () => T): T {
  return isSampled(traceparent) && TRACEPARENT.test(traceparent!) ? inTrace(traceparent!, work) : work();
}

const checkForEachOptions = rejectOptions("forEach", { signal: "Give it to the watch or the informer." });

/**
 * Calls `handler` for one event after the other, each in the trace of its write. An error of the handler ends
 * the events.
 */
export async function forEachInTrace<E extends Traced>(
  events: AsyncIterable<E>,
  handler: (event: E) => unknown,
  extra?: unknown,
): Promise<void> {
  checkForEachOptions(extra);
  // Restore the caller's async context for each event. Otherwise a handler that calls `enterWith` would leak
  // its context to the next one.
  const inCallersContext = AsyncLocalStorage.snapshot();
  for await (const event of events) await inCallersContext(() => inTraceOf(event, () => handler(event)));
}

/** A span of another process. Like OpenTelemetry's own, it ignores all changes. */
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
