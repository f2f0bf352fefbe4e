import { context, SpanStatusCode, trace } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import { OTLPTraceExporter } from "@opentelemetry/exporter-trace-otlp-http";
import { resourceFromAttributes } from "@opentelemetry/resources";
import { BatchSpanProcessor, TracerProvider } from "@opentelemetry/sdk-trace";

/** Sends spans to `OTEL_EXPORTER_OTLP_ENDPOINT`, if it is set. Quorate's client finds the active span by itself. */
export function startTracing(service: string): AsyncDisposable | undefined {
  if (!process.env.OTEL_EXPORTER_OTLP_ENDPOINT) return undefined;
  const provider = new TracerProvider({
    resource: resourceFromAttributes({ "service.name": service }),
    spanProcessors: [new BatchSpanProcessor({ exporter: new OTLPTraceExporter() })],
  });
  trace.setGlobalTracerProvider(provider);
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
  // The last spans are sent at the end. A collector that is down is no failure of the service.
  return { [Symbol.asyncDispose]: () => provider.shutdown().catch(console.error) };
}

/** Runs `work` in a new span, below the active one. */
export function inSpan<T>(name: string, work: () => T | Promise<T>): Promise<T> {
  return trace.getTracer("example").startActiveSpan(name, async (span) => {
    try {
      return await work();
    } catch (error) {
      span.setStatus({ code: SpanStatusCode.ERROR, message: String(error) });
      throw error;
    } finally {
      span.end();
    }
  });
}
