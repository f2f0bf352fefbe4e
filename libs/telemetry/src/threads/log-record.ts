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

type LogLine = Attributes & Readonly<Record<"level" | "time" | "message", string>>;

/**
 * Converts a JSON log line to an OpenTelemetry log record. The line's fields become attributes, and the field
 * `traceparent` becomes the trace context.
 */
export function toLogRecord(line: string): LogRecord {
  const { level, time, message, traceparent, ...fields } = JSON.parse(line) as LogLine;
  return {
    timestamp: new Date(Date.parse(time) || Date.now()),
    severityNumber: SEVERITIES[level] ?? SeverityNumber.UNSPECIFIED,
    severityText: level,
    body: message,
    attributes: { ...fields, ...exceptionAttributes(fields.error) },
    context: toOtelContext(traceparent),
  };
}

/**
 * Returns an error's attributes under the names of OpenTelemetry's semantic conventions, where log stores
 * look for them.
 */
function exceptionAttributes(error: unknown): Attributes {
  const { type, message, stack } = (error ?? {}) as Partial<Record<"type" | "message" | "stack", string>>;
  if (stack === undefined) return {};
  return { "exception.type": type, "exception.message": message, "exception.stacktrace": stack };
}

function toOtelContext(traceparent: unknown): Context {
  const ids = typeof traceparent === "string" ? traceIdsOf(traceparent) : undefined;
  if (ids === undefined) return ROOT_CONTEXT;
  const traceFlags = ids.sampled ? TraceFlags.SAMPLED : TraceFlags.NONE;
  return trace.setSpanContext(ROOT_CONTEXT, { traceId: ids.traceId, spanId: ids.spanId, traceFlags });
}
