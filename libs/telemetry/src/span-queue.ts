import { BatchSpanProcessor, type SpanExporter, type SpanProcessor } from "@opentelemetry/sdk-trace";
import { asError } from "@quorate/base";
import { telemetryFailed } from "./guard-telemetry";
import type { Batching } from "./otlp-settings";

/**
 * The value of OpenTelemetry's `ExportResultCode.FAILED`. It is copied here because the enum's package is not
 * a direct dependency.
 */
const EXPORT_FAILED = 1;

/**
 * Creates a span processor that exports spans in batches, and reports lost spans to `onDropped`. The SDK's
 * own queue drops spans without counting them.
 */
export function createSpanQueue(
  exporter: SpanExporter,
  batching: Batching,
  onDropped: (count: number, error?: Error) => void,
): SpanProcessor {
  let queuedCount = 0;
  const countingExporter: SpanExporter = {
    export: (spans, done) => {
      const finish: typeof done = (result) => {
        queuedCount -= spans.length;
        if (result.error !== undefined) onDropped(spans.length, result.error);
        done(result);
      };
      try {
        exporter.export(spans, finish);
      } catch (error) {
        // The SDK would swallow this exception, and the spans would count as queued for ever.
        finish({ code: EXPORT_FAILED, error: asError(error) });
        telemetryFailed("tracing", error);
      }
    },
    shutdown: () => exporter.shutdown(),
  };
  const batchProcessor = new BatchSpanProcessor({ exporter: countingExporter, ...batching });
  return {
    onStart: () => undefined,
    onEnd: (span) => {
      if (queuedCount >= batching.maxQueueSize) return onDropped(1);
      queuedCount += 1;
      batchProcessor.onEnd(span);
    },
    forceFlush: () => batchProcessor.forceFlush(),
    shutdown: () => batchProcessor.shutdown(),
  };
}
