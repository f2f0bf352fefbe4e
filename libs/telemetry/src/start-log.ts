import { onTelemetryFailure } from "./guard-telemetry";
import { EXPORT_FAILURES } from "./export-failures";
import { ExportThread } from "./export-thread";
import { instanceId } from "./instance-id";
import { createLogger, flushAtExit, type Logger, type LoggerOptions } from "./logger";
import { startMetricExport } from "./metric-export";
import { otlpSettings } from "./otlp-settings";
import { loadTracing } from "./start-tracing";
import { QUORATE_BUILD } from "./version";

/**
 * Creates the logger of a whole process: see {@link createLogger}. Logs which build is running, and registers
 * the logger for exceptions in telemetry code. Also starts the OTLP export of logs and metrics, if the
 * environment variables enable it.
 *
 * @param dataDir The data directory of a process that has one, for its {@link instanceId}.
 */
export function startLog(options: LoggerOptions, dataDir?: string): Logger {
  // In its log, the raft-node's service name lacks the prefix `quorate-`. The prefix is added here, so that
  // exported logs and metrics have the same service name as the spans.
  const service = options.service.startsWith("quorate") ? options.service : `quorate-${options.service}`;
  const settings = otlpSettings({ service, instance: instanceId(options.name, dataDir) }, process.env);
  const { traces, metrics, logs } = settings;
  const exportThread = (logs ?? metrics) && new ExportThread(settings, EXPORT_FAILURES);
  const logger = createLogger({ ...options, mirror: logs && exportThread });
  logger.info(`Quorate ${QUORATE_BUILD} starts`);
  // Telemetry bugs are logged as warnings rather than errors, because warnings are rate-limited even if their
  // fields differ.
  onTelemetryFailure((part, error) =>
    logger.warn(`${part} has met a bug, and the process goes on`, { error }),
  );
  EXPORT_FAILURES.logger = logger;
  for (const warning of settings.warnings) logger.warn(warning);
  // Loads the SDK now, because a member may wait long before it starts tracing, and an upgrade may replace
  // the installed files meanwhile.
  if (traces !== undefined) loadTracing();
  if (exportThread === undefined) return logger;
  flushAtExit(() => exportThread.flush());
  if (metrics !== undefined)
    startMetricExport(metrics.intervalMs, (snapshot) => exportThread.sendMetrics(snapshot));
  return logger;
}
