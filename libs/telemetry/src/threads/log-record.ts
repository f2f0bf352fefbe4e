import {
  ROOT_CONTEXT,
  SeverityNumber,
  trace,
  TraceFlags,
  type Attributes,
  type Context,
  type LogRecord,
} from "@opentelemetry/api";
import { traceIdsOf } from "../trace-context";

const SEVERITIES: Readonly<Record<string, SeverityNumber>> = {
  trace: SeverityNumber.TRACE,
  debug: SeverityNumber.DEBUG,
  info: SeverityNumber.INFO,
  warn: SeverityNumber.WARN,
  error: SeverityNumber.ERROR,
};

type Line = Attributes & Readonly<Record<"level" | "time" | "message", string>>;

/** Converts a JSON line of the log. Its fields become attributes, and its field `traceparent` the trace context. */
export function logRecordOf(line: string): LogRecord {
  const { level, time, message, traceparent, ...fields } = JSON.parse(line) as Line;
  return {
    timestamp: new Date(Date.parse(time) || Date.now()),
    severityNumber: SEVERITIES[level] ?? SeverityNumber.UNSPECIFIED,
    severityText: level,
    body: message,
    attributes: { ...fields, ...exceptionOf(fields.error) },
    context: contextOf(traceparent),
  };
}

/** Log stores look for an error under the names of the semantic conventions. */
function exceptionOf(error: unknown): Attributes {
  const { type, message, stack } = (error ?? {}) as Partial<Record<"type" | "message" | "stack", string>>;
  if (stack === undefined) return {};
  return { "exception.type": type, "exception.message": message, "exception.stacktrace": stack };
}

function contextOf(traceparent: unknown): Context {
  const ids = typeof traceparent === "string" ? traceIdsOf(traceparent) : undefined;
  if (ids === undefined) return ROOT_CONTEXT;
  const traceFlags = ids.sampled ? TraceFlags.SAMPLED : TraceFlags.NONE;
  return trace.setSpanContext(ROOT_CONTEXT, { traceId: ids.traceId, spanId: ids.spanId, traceFlags });
}
