import { BatchSpanProcessor, type SpanExporter, type SpanProcessor } from "@opentelemetry/sdk-trace";
import { asError } from "@quorate/base";
import { telemetryFailed } from "./contain";

/** The spans that may wait for a collector, or be on their way to it. */
const WAITING_MAX = 2048;
/** `ExportResultCode.FAILED`, whose package is no direct dependency. */
const EXPORT_FAILED = 1;

let dropped = 0;

/** The spans that this process has dropped. */
export function droppedSpans(): number {
  return dropped;
}

/** Sends spans in batches, and counts those that are lost. The SDK's own queue drops them without a count. */
export function spanQueue(exporter: SpanExporter): SpanProcessor {
  let waiting = 0;
  const counting: SpanExporter = {
    export: (spans, done) => {
      const finish: typeof done = (result) => {
        waiting -= spans.length;
        if (result.error !== undefined) dropped += spans.length;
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
  const batches = new BatchSpanProcessor({ exporter: counting, maxQueueSize: WAITING_MAX });
  return {
    onStart: () => undefined,
    onEnd: (span) => {
      if (waiting >= WAITING_MAX) return void (dropped += 1);
      waiting += 1;
      batches.onEnd(span);
    },
    forceFlush: () => batches.forceFlush(),
    shutdown: () => batches.shutdown(),
  };
}
