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

// Later versions may add fields at the end, which readers of version 00 ignore.
const TRACEPARENT =
  /^(?!ff|00.{54})[0-9a-f]{2}-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}(?:-.*)?$/;
const LAST_FLAGS_DIGIT_INDEX = 54;
const SAMPLED_FLAG = 1;

/** Returns `undefined` for an invalid `traceparent`. The standard demands a new trace then. */
export function parseTraceContext(text: string | undefined): TraceContext | undefined {
  return text !== undefined && TRACEPARENT.test(text) ? (text as TraceContext) : undefined;
}

/**
 * Returns the context of a sampled trace in version 00, which has a fixed length. `undefined` for any other
 * text.
 */
export function sampledContext(text: string | undefined): TraceContext | undefined {
  const ids = text !== undefined && isSampled(text) ? traceIdsOf(text) : undefined;
  return ids && formatTraceContext(ids);
}

/** Reads only the flag of a context, so that an unsampled request allocates nothing. */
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

/** Returns the headers for a message; `undefined` without a context, because headers cost the broker time. */
export function traceHeaders(context: TraceContext | undefined): Headers | undefined {
  return context === undefined ? undefined : { [TRACE_HEADER]: context };
}

/** Returns the context that the sender set with {@link traceHeaders}. */
export function traceContextOf(headers: Headers | undefined): TraceContext | undefined {
  return headers === undefined ? undefined : parseTraceContext(headers[TRACE_HEADER]);
}
