import { onTelemetryFailure } from "./contain";
import { EXPORT_FAILURES } from "./export-failures";
import { ExportThread } from "./export-thread";
import { instanceId } from "./instance-id";
import { createLogger, flushAtExit, type Logger, type LoggerOptions } from "./logger";
import { startMetricExport } from "./metric-export";
import { otlpSettings } from "./otlp-settings";
import { loadTracing } from "./start-tracing";
import { QUORATE_BUILD } from "./version";

/**
 * Like {@link createLogger}, for a whole process. Its first line says which build runs. It also gets the contained exceptions. Starts the
 * export of logs and metrics by OTLP, if the variables ask for that.
 *
 * @param dataDir Of a process that has one, for its {@link instanceId}.
 */
export function startLog(options: LoggerOptions, dataDir?: string): Logger {
  // The raft-node's lines name it without the prefix that its spans have.
  const service = options.service.startsWith("quorate") ? options.service : `quorate-${options.service}`;
  const settings = otlpSettings({ service, instance: instanceId(options.name, dataDir) }, process.env);
  const { traces, metrics, logs } = settings;
  const thread = (logs ?? metrics) && new ExportThread(settings, EXPORT_FAILURES);
  const logger = createLogger({ ...options, copy: logs && thread });
  logger.info(`Quorate ${QUORATE_BUILD} starts`);
  // A warning, because the rate of warnings is limited even if each has other facts.
  onTelemetryFailure((part, error) =>
    logger.warn(`${part} has met a bug, and the process goes on`, { error }),
  );
  EXPORT_FAILURES.logger = logger;
  for (const warning of settings.warnings) logger.warn(warning);
  // A member may wait long before it starts tracing, and an upgrade may replace the installed files meanwhile.
  if (traces !== undefined) loadTracing();
  if (thread === undefined) return logger;
  flushAtExit(() => thread.flush());
  if (metrics !== undefined) startMetricExport(metrics.intervalMs, (page) => thread.sendMetrics(page));
  return logger;
}
