import { TracerProvider, type SpanExporter } from "@opentelemetry/sdk-trace";
import { otlpSettings } from "./otlp-settings";
import { createSpanQueue } from "./span-queue";

describe("createSpanQueue", () => {
  it("keeps 2048 spans for a collector that hangs, and counts those that it loses", async () => {
    const hang = Promise.withResolvers<undefined>();
    const exporter: SpanExporter = {
      export: (_spans, done) => void hang.promise.then(() => done({ code: 1, error: new Error("gone") })),
      shutdown: () => Promise.resolve(),
    };
    const { traces } = otlpSettings({ service: "", instance: "" }, { OTEL_TRACES_EXPORTER: "otlp" });
    let dropped = 0;
    const queue = createSpanQueue(exporter, traces!.batching, (count) => (dropped += count));
    const tracer = new TracerProvider({ spanProcessors: [queue] }).getTracer("test");
    for (let at = 0; at < 3000; at += 1) tracer.startSpan("call").end();
    expect(dropped).toBe(3000 - 2048);
    hang.resolve(undefined);
    await queue.shutdown().catch(() => undefined);
    expect(dropped).toBe(3000);
  });
});
