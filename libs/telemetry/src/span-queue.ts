import { BatchSpanProcessor, type SpanExporter, type SpanProcessor } from "@opentelemetry/sdk-trace";
import { asError } from "@quorate/base";
import { telemetryFailed } from "./contain";
import type { Batching } from "./otlp-settings";

/** `ExportResultCode.FAILED`, whose package is no direct dependency. */
const EXPORT_FAILED = 1;

/** Sends spans in batches, and reports those that are lost. The SDK's own queue drops them without a count. */
export function spanQueue(
  exporter: SpanExporter,
  batching: Batching,
  dropped: (count: number, error?: Error) => void,
): SpanProcessor {
  let waiting = 0;
  const counting: SpanExporter = {
    export: (spans, done) => {
      const finish: typeof done = (result) => {
        waiting -= spans.length;
        if (result.error !== undefined) dropped(spans.length, result.error);
        done(result);
      };
      try {
        exporter.export(spans, finish);
      } catch (error) {
        // The SDK would ignore this, and the spans would keep their places in the queue for ever.
        finish({ code: EXPORT_FAILED, error: asError(error) });
        telemetryFailed("tracing", error);
      }
    },
    shutdown: () => exporter.shutdown(),
  };
  const batches = new BatchSpanProcessor({ exporter: counting, ...batching });
  return {
    onStart: () => undefined,
    onEnd: (span) => {
      if (waiting >= batching.maxQueueSize) return dropped(1);
      waiting += 1;
      batches.onEnd(span);
    },
    forceFlush: () => batches.forceFlush(),
    shutdown: () => batches.shutdown(),
  };
}
