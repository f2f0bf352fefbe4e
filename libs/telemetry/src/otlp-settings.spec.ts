import { otlpSettings, type OtlpSettings } from "./otlp-settings";

const URL = "https://127.0.0.1:1";
const ALL = { OTEL_EXPORTER_OTLP_ENDPOINT: URL, OTEL_METRICS_EXPORTER: "otlp", OTEL_LOGS_EXPORTER: "OTLP" };

const read = (env: Record<string, string>): OtlpSettings =>
  otlpSettings({ service: "s", instance: "i" }, env);
const signalsOf = (settings: OtlpSettings): string =>
  (["traces", "metrics", "logs"] as const).filter((signal) => settings[signal] !== undefined).join();

describe("otlpSettings", () => {
  it.each<[Record<string, string>, string]>([
    [{ OTEL_EXPORTER_OTLP_ENDPOINT: "", OTEL_COLLECTOR_PORT: "4318" }, ""],
    [{ OTEL_EXPORTER_OTLP_ENDPOINT: URL }, "traces"],
    [{ OTEL_LOGS_EXPORTER: "otlp" }, "logs"],
    [{ ...ALL, OTEL_TRACES_EXPORTER: "none" }, "metrics,logs"],
    [
      { ...ALL, OTEL_EXPORTER_OTLP_PROTOCOL: "http/protobuf", OTEL_PROPAGATORS: "tracecontext" },
      "traces,metrics,logs",
    ],
    [{ ...ALL, OTEL_SDK_DISABLED: "TRUE" }, ""],
  ])("turns %j into the signals %j, without a warning", (env, signals) => {
    expect([signalsOf(read(env)), read(env).warnings]).toEqual([signals, []]);
  });

  it("prefers a signal's own variables", () => {
    const { logs, metrics } = read({
      ...ALL,
      OTEL_EXPORTER_OTLP_LOGS_ENDPOINT: `${URL}/own`,
      OTEL_EXPORTER_OTLP_HEADERS: "a=Basic%20eA==, b=1;2,",
      OTEL_EXPORTER_OTLP_LOGS_HEADERS: "b=3",
      OTEL_EXPORTER_OTLP_CERTIFICATE: "all.pem",
      OTEL_EXPORTER_OTLP_LOGS_CERTIFICATE: "own.pem",
    });
    expect([logs?.collector, metrics?.collector]).toMatchObject([
      { url: `${URL}/own`, headers: { a: "Basic eA==", b: "3" }, tlsFiles: { ca: "own.pem" } },
      { url: `${URL}/v1/metrics`, headers: { b: "1;2" }, tlsFiles: { ca: "all.pem" } },
    ]);
  });

  it.each(
    Object.entries({
      OTEL_TRACES_EXPORTER: "console, otlp",
      OTEL_EXPORTER_OTLP_PROTOCOL: "grpc",
      OTEL_EXPORTER_OTLP_LOGS_PROTOCOL: "http/json",
      OTEL_EXPORTER_OTLP_COMPRESSION: "zstd",
      OTEL_EXPORTER_OTLP_INSECURE: "true",
      OTEL_EXPORTER_OTLP_TIMEOUT: "10s",
      OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE: "delta",
      OTEL_METRIC_EXPORT_INTERVAL: "3000000000",
      OTEL_BSP_MAX_QUEUE_SIZE: "-1",
      OTEL_PROPAGATORS: "tracecontext,b3",
      OTEL_ATTRIBUTE_VALUE_LENGTH_LIMIT: "10",
      OTEL_SPAN_LINK_COUNT_LIMIT: "10",
      OTEL_LOGRECORD_ATTRIBUTE_COUNT_LIMIT: "10",
      OTEL_RESOURCE_ATTRIBUTES: "zone",
      OTEL_CONFIG_FILE: "otel.yaml",
      OTEL_SDK_DISABLED: "1",
    }),
  )("warns once of %s=%s, and exports all signals", (variable, value) => {
    const settings = read({ ...ALL, [variable]: value });
    expect(settings.warnings).toEqual([expect.stringContaining(variable)]);
    expect(signalsOf(settings)).toBe("traces,metrics,logs");
  });

  it.each([
    ["OTEL_TRACES_EXPORTER", "zipkin", "metrics,logs"],
    ["OTEL_METRICS_EXPORTER", "prometheus", "traces,logs"],
    ["OTEL_EXPORTER_OTLP_ENDPOINT", "localhost:4317", ""],
    ["OTEL_EXPORTER_OTLP_ENDPOINT", "grpc://me:secret@localhost?key=secret", ""],
    ["OTEL_EXPORTER_OTLP_HEADERS", "Authorization: Basic secret==", ""],
    ["OTEL_EXPORTER_OTLP_HEADERS", "key=secret%", ""],
    ["OTEL_EXPORTER_OTLP_LOGS_HEADERS", "key=secret%0A", "traces,metrics"],
  ])("warns once of %s=%s, shows no secret, and exports only %j", (variable, value, signals) => {
    const settings = read({ ...ALL, [variable]: value });
    expect(settings.warnings).toEqual([expect.stringContaining(variable)]);
    expect(settings.warnings[0]).not.toContain("secret");
    expect(signalsOf(settings)).toBe(signals);
  });

  it.each<[Record<string, string>, string]>([
    [{ OTEL_EXPORTER_OTLP_METRICS_ENDPOINT: URL }, "without OTEL_METRICS_EXPORTER=otlp"],
    [{ OTEL_LOGS_EXPORTER: "otlp", OTEL_EXPORTER_OTLP_CERTIFICATE: "ca.pem" }, "not encrypted"],
  ])("warns that %j is incomplete", (env, warning) => {
    expect(read(env).warnings).toEqual([expect.stringContaining(warning)]);
  });
});
