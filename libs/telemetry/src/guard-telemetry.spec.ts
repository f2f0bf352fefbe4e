import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { TracerProvider, type SpanProcessor } from "@opentelemetry/sdk-trace";
import { MetricRegistry } from "./metrics/metric-registry";
import { guardTelemetry, onTelemetryFailure, telemetryFailed } from "./guard-telemetry";
import { flushLogs } from "./logger";
import { startLog } from "./start-log";
import { otlpSettings } from "./otlp-settings";
import { SdkTracer } from "./sdk-tracer";
import { createSpanQueue } from "./span-queue";

function bug(): never {
  throw new Error("bug");
}

function tracerWith(processor: SpanProcessor): SdkTracer {
  const tracer = new TracerProvider({ spanProcessors: [processor] }).getTracer("test");
  return new SdkTracer({ tracer, sampler: () => true });
}

describe("an exception in telemetry", () => {
  const failed = jest.fn();
  beforeEach(() => onTelemetryFailure(failed.mockClear()));
  afterEach(() => onTelemetryFailure(undefined));

  it("is thrown again where nobody would hear of it", () => {
    onTelemetryFailure(undefined);
    expect(() => guardTelemetry("metrics", bug)).toThrow("bug");
  });

  it("is logged by a service at a limited rate, even if each has another text", () => {
    const directory = mkdtempSync(join(tmpdir(), "quorate-log-"));
    startLog({ service: "test", name: "m1", level: "warn", outputs: [join(directory, "log")] });
    for (let at = 0; at < 500; at += 1) telemetryFailed("auditing", new Error(`bug ${at}`));
    flushLogs();
    const log = readFileSync(join(directory, "log"), "utf8");
    rmSync(directory, { recursive: true });
    expect(log.match(/auditing has met a bug/g)).toHaveLength(101);
    expect(log).toContain('"repeats":400');
  });

  it("leaves out only the metric that throws", () => {
    const registry = new MetricRegistry();
    registry.observe("gauge", "broken", "", bug);
    registry.include(bug);
    registry.observe("gauge", "sound", "Help.", () => 1);
    expect(registry.text()).toBe("# HELP sound Help.\n# TYPE sound gauge\nsound 1\n");
    expect(failed).toHaveBeenCalledTimes(2);
  });

  it("never reaches the code that starts, fails or ends a span", () => {
    const tracer = tracerWith({ onStart: jest.fn(), onEnd: bug, forceFlush: bug, shutdown: bug });
    const span = tracer.startRequest("call", undefined)!;
    expect(tracer.startRequest("call", undefined, bug)).toBeUndefined();
    expect(tracer.startSpan("step", span.context, bug)).toBeUndefined();
    span.fail({ toString: bug });
    span.end();
    expect(failed).toHaveBeenCalledTimes(4);
  });

  it("counts the spans of an exporter that throws as dropped", async () => {
    const { traces } = otlpSettings({ service: "", instance: "" }, { OTEL_TRACES_EXPORTER: "otlp" });
    const dropped = jest.fn();
    const queue = createSpanQueue(
      { export: bug, shutdown: () => Promise.resolve() },
      traces!.batching,
      dropped,
    );
    tracerWith(queue).startRequest("call", undefined)!.end();
    await expect(queue.shutdown()).rejects.toThrow("bug");
    expect(dropped.mock.calls).toEqual([[1, expect.any(Error)]]);
    expect(failed).toHaveBeenCalledTimes(1);
  });
});
