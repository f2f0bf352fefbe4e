import { OTLPTraceExporter } from "@opentelemetry/exporter-trace-otlp-proto";
import { defaultResource, resourceFromAttributes, type Resource } from "@opentelemetry/resources";
import { AlwaysOnSampler, TracerProvider } from "@opentelemetry/sdk-trace";
import { createLogger } from "./logger";
import { samplerFor, TracingConfigurationError, type Sampler } from "./sampling";
import { SdkTracer } from "./sdk-tracer";
import { spanQueue } from "./span-queue";
import { NO_TRACER, type Tracer } from "./tracer";
import { QUORATE_VERSION } from "./version";

/** Names the process in its spans. */
export interface TracingOptions {
  /** `service.name`, such as `quorate-kv-gateway`. */
  readonly service: string;
  /** `service.instance.id`: the name of the process. */
  readonly instance: string;
  /** Takes a sentence for each variable with a value that has no effect. Default: the log. */
  readonly warn?: (text: string) => void;
}

export interface Tracing {
  readonly tracer: Tracer;
  /**
   * Sends the recorded spans and stops, within a second. Never fails, because lost spans must not make a shutdown fail. Idempotent. Call
   * `process.exit` afterwards: a pending export would keep the process alive.
   */
  shutdown(): Promise<void>;
}

type Environment = Readonly<Record<string, string | undefined>>;

/** Longest wait for a collector at shutdown. The exporter itself would try for 10 seconds. */
const SHUTDOWN_MS = 1000;

/**
 * Starts to export spans by OTLP (protobuf over HTTP) if one of these variables is set: `OTEL_TRACES_EXPORTER=otlp`,
 * `OTEL_EXPORTER_OTLP_ENDPOINT` or `OTEL_EXPORTER_OTLP_TRACES_ENDPOINT`. Otherwise the tracer is {@link NO_TRACER}.
 *
 * Further variables: `OTEL_SDK_DISABLED`, `OTEL_TRACES_EXPORTER=none`, `OTEL_TRACES_SAMPLER` with `_ARG`, `OTEL_SERVICE_NAME` and
 * `OTEL_RESOURCE_ATTRIBUTES`. The exporter itself reads those for headers, timeout, compression and certificates, and ignores invalid
 * values. A value that is not possible here never stops a process: it causes a warning, and counts as unset, as OpenTelemetry demands.
 *
 * @param random Returns a number from 0 to below 1; replaced in tests.
 */
export function startTracing(
  options: TracingOptions,
  env: Environment,
  random: () => number = Math.random,
): Tracing {
  const warn = options.warn ?? ((text) => warnInLog(options, text));
  const endpoint = tracesEndpoint(env, warn);
  if (endpoint === undefined) return { tracer: NO_TRACER, shutdown: () => Promise.resolve() };
  const protocol = env.OTEL_EXPORTER_OTLP_TRACES_PROTOCOL || env.OTEL_EXPORTER_OTLP_PROTOCOL;
  if (protocol && protocol !== "http/protobuf")
    warn(
      `spans can't be sent by ${protocol} (OTEL_EXPORTER_OTLP_PROTOCOL), only by http/protobuf: they go to ${endpoint}, which must be the collector's port for HTTP, usually 4318`,
    );
  const sampler = possibleSampler(env, random, warn);
  const provider = new TracerProvider({
    resource: resourceOf(options, env),
    // SdkTracer decides before it makes a span.
    sampler: new AlwaysOnSampler(),
    spanProcessors: [spanQueue(new OTLPTraceExporter({ url: endpoint }))],
  });
  let stopped: Promise<void> | undefined;
  return {
    tracer: new SdkTracer({ tracer: provider.getTracer("quorate", QUORATE_VERSION), sampler }),
    shutdown: () => (stopped ??= stop(provider)),
  };
}

function warnInLog({ service, instance }: TracingOptions, text: string): void {
  createLogger({ service, name: instance, level: "warn" }).warn(text);
}

/** Returns `undefined` if tracing is off. */
function tracesEndpoint(env: Environment, warn: (text: string) => void): string | undefined {
  if (env.OTEL_SDK_DISABLED?.toLowerCase() === "true") return undefined;
  const exporters = (env.OTEL_TRACES_EXPORTER ?? "").split(",").flatMap((name) => name.trim() || []);
  const others = exporters.filter((name) => name !== "otlp" && name !== "none");
  if (others.length > 0)
    warn(`spans can't be sent by ${others.join(", ")}: OTEL_TRACES_EXPORTER must be otlp or none`);
  const usesOtlp = exporters.includes("otlp");
  if (exporters.length > 0 && !usesOtlp) return undefined;
  const traces = env.OTEL_EXPORTER_OTLP_TRACES_ENDPOINT || undefined;
  const base = env.OTEL_EXPORTER_OTLP_ENDPOINT || (usesOtlp ? "http://localhost:4318" : undefined);
  const endpoint = traces ?? (base === undefined ? undefined : `${base.replace(/\/+$/, "")}/v1/traces`);
  if (endpoint === undefined || (/^https?:\/\//i.test(endpoint) && URL.canParse(endpoint))) return endpoint;
  warn(
    `no spans are sent: OTEL_EXPORTER_OTLP_ENDPOINT must be a URL such as http://HOST:4318, not ${traces ?? base}`,
  );
  return undefined;
}

/** Returns the sampler that the variables choose. One with an invalid value counts as unset. */
function possibleSampler(env: Environment, random: () => number, warn: (text: string) => void): Sampler {
  try {
    return samplerFor(env, random);
  } catch (error) {
    if (!(error instanceof TracingConfigurationError)) throw error;
    warn(`${error.message}; it counts as unset`);
    return possibleSampler({ ...env, [error.variable]: undefined }, random, warn);
  }
}

/** Variables win over the values of the program. */
function resourceOf(options: TracingOptions, env: Environment): Resource {
  return defaultResource().merge(
    resourceFromAttributes({
      "service.name": options.service,
      "service.instance.id": options.instance,
      "service.version": QUORATE_VERSION,
      ...resourceAttributes(env.OTEL_RESOURCE_ATTRIBUTES),
      ...(env.OTEL_SERVICE_NAME ? { "service.name": env.OTEL_SERVICE_NAME } : {}),
    }),
  );
}

/** Parses `key=value,key=value` with percent-encoding. One error discards everything, as the specification demands. */
function resourceAttributes(text: string | undefined): Record<string, string> {
  const attributes: Record<string, string> = {};
  for (const pair of (text ?? "").split(",").filter((part) => part.trim() !== "")) {
    const [key, value, ...rest] = pair.split("=").map((part) => part.trim());
    if (!key || value === undefined || rest.length > 0) return {};
    try {
      attributes[key] = decodeURIComponent(value);
    } catch {
      return {};
    }
  }
  return attributes;
}

async function stop(provider: TracerProvider): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  const limit = new Promise<void>((resolve) => {
    timer = setTimeout(resolve, SHUTDOWN_MS);
  });
  await Promise.race([provider.shutdown().catch(() => undefined), limit]);
  clearTimeout(timer);
}
