// Sets up the tracing SDK. This file is built as a separate bundle, because V8 keeps the whole source text of
// a loaded bundle in memory, whether the code is used or not. The separate bundle has its own copy of each
// module, so process-wide state is passed in as arguments.
import { OTLPTraceExporter } from "@opentelemetry/exporter-trace-otlp-proto";
import { defaultResource, resourceFromAttributes } from "@opentelemetry/resources";
import { AlwaysOnSampler, TracerProvider } from "@opentelemetry/sdk-trace";
import { CollectorExporter } from "./collector-exporter";
import { onTelemetryFailure, type TelemetryFailureListener } from "./guard-telemetry";
import type { ExportFailures } from "./export-failures";
import { exportFailureText } from "./exporter-options";
import type { BatchedSignal, OtlpSettings } from "./otlp-settings";
import type { Sampler } from "./sampling";
import { SdkTracer } from "./sdk-tracer";
import { createSpanQueue } from "./span-queue";
import type { Tracer } from "./tracer";
import { QUORATE_VERSION } from "./version";

interface SpanExportDependencies {
  readonly sampler: Sampler;
  readonly failures: ExportFailures;
  readonly onFailure: TelemetryFailureListener | undefined;
}

export function startSpanExport(
  { collector, batching }: BatchedSignal,
  resource: OtlpSettings["resource"],
  { sampler, failures, onFailure }: SpanExportDependencies,
): { readonly tracer: Tracer; readonly shutdown: () => Promise<void> } {
  onTelemetryFailure(onFailure);
  const exporter = new CollectorExporter(
    (options) => new OTLPTraceExporter(options),
    collector,
    (notice) => failures.reportPartialSuccess("traces", collector.url, notice),
  );
  const queue = createSpanQueue(exporter, batching, (count, error) => {
    failures.dropped.traces += count;
    if (error !== undefined) failures.report("traces", collector.url, exportFailureText(error, collector));
  });
  const provider = new TracerProvider({
    resource: defaultResource().merge(resourceFromAttributes(resource)),
    // SdkTracer makes the sampling decision before it creates a span, so the SDK must record every span.
    sampler: new AlwaysOnSampler(),
    spanProcessors: [queue],
  });
  return {
    tracer: new SdkTracer({ tracer: provider.getTracer("quorate", QUORATE_VERSION), sampler }),
    shutdown: () => provider.shutdown(),
  };
}
