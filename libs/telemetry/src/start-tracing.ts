import { telemetryFailureListener } from "./guard-telemetry";
import { EXPORT_FAILURES } from "./export-failures";
import { otlpSettings, type ProcessName } from "./otlp-settings";
import { createSampler, TracingConfigurationError, type Sampler } from "./sampling";
import { NO_TRACER, type Tracer } from "./tracer";
import type * as TracingPart from "./tracing.part";
import type { Variables } from "./unsupported-variables";

export interface Tracing {
  readonly tracer: Tracer;
  /**
   * Sends the recorded spans and stops, within a second. Never fails, because lost spans must not make a
   * shutdown fail. Idempotent. Call `process.exit` afterwards: a pending export would keep the process alive.
   */
  shutdown(): Promise<void>;
}

/** Longest wait for a collector at shutdown. The exporter itself would try for 10 seconds. */
const SHUTDOWN_TIMEOUT_MS = 1000;

/**
 * Starts to export spans by OTLP if the `OTEL_*` environment variables enable it. Otherwise the tracer is
 * {@link NO_TRACER}. Call `startLog` first, so that warnings about the variables are logged.
 *
 * @param random Returns a number from 0 to below 1; replaced in tests.
 */
export function startTracing(name: ProcessName, env: Variables, random: () => number = Math.random): Tracing {
  const { traces, resource } = otlpSettings(name, env);
  if (traces === undefined) return { tracer: NO_TRACER, shutdown: () => Promise.resolve() };
  const { tracer, shutdown } = loadTracing().startSpanExport(traces, resource, {
    sampler: createSamplerLeniently(env, random),
    failures: EXPORT_FAILURES,
    onFailure: telemetryFailureListener(),
  });
  let shutdownPromise: Promise<void> | undefined;
  return {
    tracer,
    shutdown: () => (shutdownPromise ??= withShutdownTimeout(shutdown(), traces.collector.url)),
  };
}

/** Returns the module with the OpenTelemetry tracing SDK, and loads it at the first call. */
export function loadTracing(): typeof TracingPart {
  // eslint-disable-next-line @typescript-eslint/no-require-imports -- only a process that traces loads it
  return require("./tracing.part.js") as typeof TracingPart;
}

/** Returns the sampler that the variables choose. A variable with an invalid value counts as unset. */
function createSamplerLeniently(env: Variables, random: () => number): Sampler {
  try {
    return createSampler(env, random);
  } catch (error) {
    if (!(error instanceof TracingConfigurationError)) throw error;
    EXPORT_FAILURES.logger?.warn(`${error.message}; it counts as unset`);
    return createSamplerLeniently({ ...env, [error.variable]: undefined }, random);
  }
}

async function withShutdownTimeout(shutdown: Promise<void>, url: string): Promise<void> {
  const timeoutSignal = Promise.withResolvers<undefined>();
  const timer = setTimeout(() => {
    EXPORT_FAILURES.report(
      "traces",
      url,
      `no response within ${SHUTDOWN_TIMEOUT_MS} ms, and the process ends`,
    );
    timeoutSignal.resolve(undefined);
  }, SHUTDOWN_TIMEOUT_MS);
  await Promise.race([shutdown.catch(() => undefined), timeoutSignal.promise]);
  clearTimeout(timer);
}
