export type Variables = Readonly<Record<string, string | undefined>>;

/**
 * Describes an unsupported environment variable. `names` matches its name after `OTEL_`. `instead` says what
 * Quorate does. `supported` matches the values that get no warning, because they ask for what Quorate does
 * anyway.
 */
type UnsupportedVariable = readonly [names: RegExp, instead: string, supported?: RegExp];

/**
 * The variables of OpenTelemetry's specification that have no effect here, or only with some values. Other
 * names get no warning, because Kubernetes sets variables such as `OTEL_COLLECTOR_PORT` for a Service named
 * otel-collector.
 */
const UNSUPPORTED_VARIABLES: readonly UnsupportedVariable[] = [
  [
    /^EXPORTER_OTLP_(\w+_)?PROTOCOL$/,
    "exports use http/protobuf, so the endpoint must be the collector's port for HTTP, usually 4318",
    /^http\/protobuf$/i,
  ],
  [/^EXPORTER_OTLP_(\w+_)?COMPRESSION$/, "it must be gzip or none", /^(gzip|none)$/],
  [
    /^EXPORTER_OTLP_(\w+_)?INSECURE$/,
    "an https endpoint is encrypted and verified, and an http endpoint is not",
  ],
  [/^EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE$/, "metrics are cumulative", /^cumulative$/i],
  [
    /^EXPORTER_OTLP_METRICS_DEFAULT_HISTOGRAM_AGGREGATION$/,
    "histograms have explicit buckets",
    /^explicit_bucket_histogram$/i,
  ],
  [/^METRICS_EXEMPLAR_FILTER$/, "metrics have no exemplars", /^always_off$/i],
  [/^PROPAGATORS$/, "only tracecontext is propagated", /^tracecontext$/i],
  [/^SDK_DISABLED$/, "it must be true or false", /^false$/i],
  [/^((SPAN|EVENT|LINK|LOGRECORD)_)?(ATTRIBUTE|EVENT|LINK)_\w+_LIMIT$/, "the default limits apply"],
  [/^(EXPERIMENTAL_)?CONFIG_FILE$/, "the file is not read, and only the other OTEL_* variables apply"],
  [/^EXPORTER_(ZIPKIN|JAEGER)_/, "spans are sent only by OTLP"],
  [/^EXPORTER_PROMETHEUS_/, "use --listen-metrics-urls"],
  [/^LOG_LEVEL$/, "the SDK has no log of its own, and a failed export gets a warning"],
  [/^(ENTITIES|(NODE|EXPERIMENTAL)_RESOURCE_DETECTORS)$/, "use OTEL_RESOURCE_ATTRIBUTES"],
  [/^SEMCONV_/, "spans follow only the current semantic conventions"],
  [/^PROFILES_EXPORTER$/, "no profiles are exported", /^none$/i],
];

/**
 * Returns a warning for each unsupported environment variable that is set. A warning shows the value only if
 * the variable is an enumeration, and so holds no secret.
 */
export function unsupportedVariables(env: Variables): string[] {
  return Object.keys(env).flatMap((name) => {
    const value = name.startsWith("OTEL_") ? env[name]?.trim() : undefined;
    if (!value) return [];
    const [, actualBehavior, supportedValues] =
      UNSUPPORTED_VARIABLES.find(([namePattern]) => namePattern.test(name.slice("OTEL_".length))) ?? [];
    if (actualBehavior === undefined || supportedValues?.test(value) === true) return [];
    return `${supportedValues === undefined ? name : `${name}=${value}`} is not supported: ${actualBehavior}`;
  });
}
