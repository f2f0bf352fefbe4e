// The entry point of the worker thread that `ExportThread` starts. Only this thread loads the SDKs for logs
// and metrics.
import { parentPort, workerData } from "node:worker_threads";
import { OTLPLogExporter } from "@opentelemetry/exporter-logs-otlp-proto";
import { OTLPMetricExporter } from "@opentelemetry/exporter-metrics-otlp-proto";
import { defaultResource, resourceFromAttributes } from "@opentelemetry/resources";
import { BatchLogRecordProcessor, LoggerProvider, type LogRecordExporter } from "@opentelemetry/sdk-logs";
import { CollectorExporter } from "../collector-exporter";
import type { PartialSuccess } from "../export-failures";
import type { ExportOutcome, ExportRequest, PartialSuccessMessage } from "../export-thread";
import { exportFailureText } from "../exporter-options";
import type { MetricSnapshot } from "../metric-export";
import type { BatchedSignal, Collector, OtlpSettings } from "../otlp-settings";
import { QUORATE_VERSION } from "../version";
import { toLogRecord } from "./log-record";
import { MetricConverter } from "./metric-converter";

interface Sender<Item> {
  send(item: Item): void;
  flush(): Promise<void>;
}

const INSTRUMENTATION_SCOPE = { name: "quorate", version: QUORATE_VERSION };

const settings = workerData as OtlpSettings;
const resource = defaultResource().merge(resourceFromAttributes(settings.resource));
const logSender = settings.logs && createLogSender(settings.logs);
const metricSender = settings.metrics && createMetricSender(settings.metrics.collector);

parentPort!.on("message", (request: ExportRequest) => {
  if (request.kind === "line") return logSender?.send(request.line);
  if (request.kind === "metrics") return metricSender?.send(request.snapshot);
  setFlag(request.begun);
  void Promise.allSettled([logSender?.flush(), metricSender?.flush()]).then(() => setFlag(request.done));
});

function setFlag(flag: Int32Array): void {
  Atomics.store(flag, 0, 1);
  Atomics.notify(flag, 0);
}

function reportExportOutcome(
  signal: ExportOutcome["signal"],
  logLineCount: number,
  error: Error | undefined,
  collector: Collector,
): void {
  parentPort!.postMessage({
    signal,
    lines: logLineCount,
    failure: error && exportFailureText(error, collector),
  } satisfies ExportOutcome);
}

function partialSuccessReporter(signal: PartialSuccessMessage["signal"]): (notice: PartialSuccess) => void {
  return (notice) => parentPort!.postMessage({ signal, notice } satisfies PartialSuccessMessage);
}

function createLogSender({ collector, batching }: BatchedSignal): Sender<string> {
  const otlpExporter = new CollectorExporter(
    (options) => new OTLPLogExporter(options),
    collector,
    partialSuccessReporter("logs"),
  );
  const exporter: LogRecordExporter = {
    export: (records, done) =>
      otlpExporter.export(records, (result) => {
        reportExportOutcome("logs", records.length, result.error, collector);
        done(result);
      }),
    forceFlush: () => otlpExporter.forceFlush(),
    shutdown: () => otlpExporter.shutdown(),
  };
  const batchProcessor = new BatchLogRecordProcessor({ exporter, ...batching });
  const logger = new LoggerProvider({ resource, processors: [batchProcessor] }).getLogger(
    INSTRUMENTATION_SCOPE.name,
    INSTRUMENTATION_SCOPE.version,
  );
  return { send: (line) => logger.emit(toLogRecord(line)), flush: () => batchProcessor.forceFlush() };
}

/**
 * Creates a sender that exports one metric snapshot at a time. Only the newest waiting snapshot is kept,
 * because counters are cumulative and so it supersedes the older snapshots.
 */
function createMetricSender(collector: Collector): Sender<MetricSnapshot> {
  const exporter = new CollectorExporter(
    (options) => new OTLPMetricExporter(options),
    collector,
    partialSuccessReporter("metrics"),
  );
  const converter = new MetricConverter(Math.round(Date.now() - process.uptime() * 1000));
  let pendingSnapshot: MetricSnapshot | undefined;
  let allSent = Promise.resolve();
  const sendPending = (done: () => void): void => {
    const scopeMetrics = [{ scope: INSTRUMENTATION_SCOPE, metrics: converter.convert(pendingSnapshot!) }];
    pendingSnapshot = undefined;
    exporter.export({ resource, scopeMetrics }, ({ error }) => {
      reportExportOutcome("metrics", 0, error, collector);
      done();
    });
  };
  return {
    send: (snapshot) => {
      if (pendingSnapshot === undefined) allSent = allSent.then(() => new Promise<void>(sendPending));
      pendingSnapshot = snapshot;
    },
    flush: () => allSent,
  };
}
