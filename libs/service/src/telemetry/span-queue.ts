import { BatchSpanProcessor, type SpanExporter, type SpanProcessor } from "@opentelemetry/sdk-trace";

/** The spans that may wait for a collector, or be on their way to it. */
const WAITING_MAX = 2048;

let dropped = 0;

/** The spans that this process has dropped. */
export function droppedSpans(): number {
  return dropped;
}

/** Sends spans in batches, and counts those that are lost. The SDK's own queue drops them without a count. */
export function spanQueue(exporter: SpanExporter): SpanProcessor {
  let waiting = 0;
  const counting: SpanExporter = {
    export: (spans, done) =>
      exporter.export(spans, (result) => {
        waiting -= spans.length;
        if (result.error !== undefined) dropped += spans.length;
        done(result);
      }),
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
