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

const SCOPE = { name: "quorate", version: QUORATE_VERSION };

const settings = workerData as OtlpSettings;
const resource = defaultResource().merge(resourceFromAttributes(settings.resource));
const logs = settings.logs && logSender(settings.logs);
const metrics = settings.metrics && metricSender(settings.metrics.collector);

parentPort!.on("message", (request: ExportRequest) => {
  if (request.kind === "line") return logs?.send(request.line);
  if (request.kind === "metrics") return metrics?.send(request.snapshot);
  setFlag(request.begun);
  void Promise.allSettled([logs?.flush(), metrics?.flush()]).then(() => setFlag(request.done));
});

function setFlag(flag: Int32Array): void {
  Atomics.store(flag, 0, 1);
  Atomics.notify(flag, 0);
}

function report(
  signal: ExportOutcome["signal"],
  lines: number,
  error: Error | undefined,
  collector: Collector,
): void {
  parentPort!.postMessage({
    signal,
    lines,
    failure: error && exportFailureText(error, collector),
  } satisfies ExportOutcome);
}

function partialSuccessReporter(signal: PartialSuccessMessage["signal"]): (notice: PartialSuccess) => void {
  return (notice) => parentPort!.postMessage({ signal, notice } satisfies PartialSuccessMessage);
}

function logSender({ collector, batching }: BatchedSignal): Sender<string> {
  const otlp = new CollectorExporter(
    (options) => new OTLPLogExporter(options),
    collector,
    partialSuccessReporter("logs"),
  );
  const exporter: LogRecordExporter = {
    export: (records, done) =>
      otlp.export(records, (result) => {
        report("logs", records.length, result.error, collector);
        done(result);
      }),
    forceFlush: () => otlp.forceFlush(),
    shutdown: () => otlp.shutdown(),
  };
  const batches = new BatchLogRecordProcessor({ exporter, ...batching });
  const logger = new LoggerProvider({ resource, processors: [batches] }).getLogger(SCOPE.name, SCOPE.version);
  return { send: (line) => logger.emit(toLogRecord(line)), flush: () => batches.forceFlush() };
}

/**
 * Sends one snapshot at a time. Only the newest snapshot is queued, because its cumulative counters include
 * those of the older ones.
 */
function metricSender(collector: Collector): Sender<MetricSnapshot> {
  const exporter = new CollectorExporter(
    (options) => new OTLPMetricExporter(options),
    collector,
    partialSuccessReporter("metrics"),
  );
  const converter = new MetricConverter(Math.round(Date.now() - process.uptime() * 1000));
  let pending: MetricSnapshot | undefined;
  let sent = Promise.resolve();
  const sendPending = (done: () => void): void => {
    const scopeMetrics = [{ scope: SCOPE, metrics: converter.convert(pending!) }];
    pending = undefined;
    exporter.export({ resource, scopeMetrics }, ({ error }) => {
      report("metrics", 0, error, collector);
      done();
    });
  };
  return {
    send: (snapshot) => {
      if (pending === undefined) sent = sent.then(() => new Promise<void>(sendPending));
      pending = snapshot;
    },
    flush: () => sent,
  };
}
