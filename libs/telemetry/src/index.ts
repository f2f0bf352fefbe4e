export { guardTelemetry, onTelemetryFailure, telemetryFailed, type TelemetryPart } from "./guard-telemetry";
export { EXPORT_FAILURES } from "./export-failures";
export { instanceId } from "./instance-id";
export { droppedLogLines } from "./log-output";
export {
  createLogger,
  flushLogs,
  SILENT_LOGGER,
  type LogFields,
  type Logger,
  type LoggerOptions,
  type LogLevel,
} from "./logger";
export { exportMetrics, type MetricSource } from "./metric-export";
export { registerMemberMetrics } from "./metrics/member-metrics";
export {
  Counter,
  METRICS_CONTENT_TYPE,
  MetricRegistry,
  type Labels,
  type Sample,
} from "./metrics/metric-registry";
export { openFilesMax, FILE_DESCRIPTORS, openFileCount } from "./metrics/open-files";
export { startLog } from "./start-log";
export { startTracing, type Tracing } from "./start-tracing";
export * from "./trace-context";
export { NO_TRACER, type Span, type Tracer } from "./tracer";
export { QUORATE_BUILD, QUORATE_VERSION } from "./version";
