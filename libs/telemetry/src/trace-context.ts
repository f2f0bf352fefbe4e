import type { Brand } from "@quorate/base";
import type { Headers } from "@quorate/transport";

/**
 * The trace and the span that a step belongs to, in the format of W3C Trace Context:
 * `00-<trace id>-<span id>-<flags>`. A plain string can be sent in headers and to worker threads without
 * conversion.
 */
export type TraceContext = Brand<string, "TraceContext">;

export interface TraceIds {
  /** 32 hexadecimal digits. */
  readonly traceId: string;
  /** 16 hexadecimal digits. */
  readonly spanId: string;
  /** The sampling decision of the process that began the trace. */
  readonly sampled: boolean;
}

/** Name of the header in NATS messages, gRPC metadata and HTTP. */
export const TRACE_HEADER = "traceparent";

// Matches a W3C `traceparent` value. Versions after 00 may add fields at the end, which are ignored here.
const TRACEPARENT =
  /^(?!ff|00.{54})[0-9a-f]{2}-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}(?:-.*)?$/;
const LAST_FLAGS_DIGIT_INDEX = 54;
const SAMPLED_FLAG = 1;

/**
 * Validates a `traceparent` header. Returns `undefined` if the header is invalid, in which case the W3C
 * standard demands a new trace.
 */
export function parseTraceContext(text: string | undefined): TraceContext | undefined {
  return text !== undefined && TRACEPARENT.test(text) ? (text as TraceContext) : undefined;
}

/**
 * Normalizes the `traceparent` of a sampled trace to version 00, which has a fixed length. Returns
 * `undefined` if the text is invalid or the trace is not sampled.
 */
export function sampledContext(text: string | undefined): TraceContext | undefined {
  const ids = text !== undefined && isSampled(text) ? traceIdsOf(text) : undefined;
  return ids && formatTraceContext(ids);
}

/**
 * Whether a trace context has the sampled flag. Reads only that flag, so that an unsampled request allocates
 * nothing.
 */
export function isSampled(context: string): boolean {
  return (Number.parseInt(context.charAt(LAST_FLAGS_DIGIT_INDEX), 16) & SAMPLED_FLAG) !== 0;
}

export function formatTraceContext({ traceId, spanId, sampled }: TraceIds): TraceContext {
  return `00-${traceId}-${spanId}-${sampled ? "01" : "00"}` as TraceContext;
}

export function traceIdsOf(text: string): TraceIds | undefined {
  if (!TRACEPARENT.test(text)) return undefined;
  return { traceId: text.slice(3, 35), spanId: text.slice(36, 52), sampled: isSampled(text) };
}

/**
 * Returns the NATS headers that carry a trace context. Returns `undefined` if there is no context, because
 * headers cost the broker time.
 */
export function traceHeaders(context: TraceContext | undefined): Headers | undefined {
  return context === undefined ? undefined : { [TRACE_HEADER]: context };
}

/** Returns the context that the sender set with {@link traceHeaders}. */
export function traceContextOf(headers: Headers | undefined): TraceContext | undefined {
  return headers === undefined ? undefined : parseTraceContext(headers[TRACE_HEADER]);
}
