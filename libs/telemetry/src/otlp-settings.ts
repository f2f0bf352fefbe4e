// Reads OpenTelemetry's standard environment variables without the SDK, so that a process that exports
// nothing never loads the SDK. An invalid value never stops the process: it causes a warning and counts as
// unset, as the specification demands.
import { hideCredentials, readProxySettings, proxyFor } from "@quorate/base";
import { unsupportedVariables, type Variables } from "./unsupported-variables";
import { QUORATE_VERSION } from "./version";

export type Signal = "traces" | "metrics" | "logs";

/** The resource attributes that identify the process in all exports. */
export interface ProcessName {
  /** `service.name`, such as `quorate-kv-gateway`. */
  readonly service: string;
  /** `service.instance.id`: see `instanceId`. */
  readonly instance: string;
}

/**
 * The settings for sending one signal (traces, metrics or logs) to its OpenTelemetry collector. The SDK reads
 * the variables for compression itself.
 */
export interface Collector {
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly timeoutMs: number;
  /** The proxy's URL, which may contain a password. */
  readonly proxy?: string | undefined;
  readonly tlsFiles: Readonly<Record<"ca" | "cert" | "key", string | undefined>>;
}

/** The options of the SDK's batch processors. */
export interface Batching {
  readonly scheduledDelayMillis: number;
  readonly exportTimeoutMillis: number;
  readonly maxQueueSize: number;
  readonly maxExportBatchSize: number;
}

/** The export settings of a signal that is sent in batches: traces or logs. */
export interface BatchedSignal {
  readonly collector: Collector;
  readonly batching: Batching;
}

/** The export settings of a process. A signal that is off is `undefined`. */
export interface OtlpSettings {
  /** The resource attributes, which identify the process in all exports. */
  readonly resource: Readonly<Record<string, string>>;
  readonly traces?: BatchedSignal | undefined;
  readonly logs?: BatchedSignal | undefined;
  readonly metrics?: { readonly collector: Collector; readonly intervalMs: number } | undefined;
  /**
   * One warning for each environment variable that is invalid or unsupported. The warnings contain no
   * secrets.
   */
  readonly warnings: readonly string[];
}

/**
 * The defaults of the OpenTelemetry specification. Times are in milliseconds. BSP is the batch span
 * processor, and BLRP the batch log record processor.
 */
const OTEL_DEFAULTS = {
  endpoint: "http://localhost:4318",
  timeout: 10_000,
  exportTimeout: 30_000,
  metricInterval: 60_000,
  delay: { BSP: 5000, BLRP: 1000 },
  queueSize: 2048,
  batchSize: 512,
} as const;
/**
 * The largest value that a numeric variable may have. Node would fire a timer with a longer delay
 * immediately.
 */
const NUMBER_MAX = 2 ** 31 - 1;
const HEADER_NAME = /^[\w!#$%&'*+.^`|~-]+$/;
const HEADER_VALUE = /^[\t\x20-\x7e\x80-\xff]*$/;

export function otlpSettings(name: ProcessName, env: Variables): OtlpSettings {
  if (env.OTEL_SDK_DISABLED?.trim().toLowerCase() === "true") return { resource: {}, warnings: [] };
  const reader = new VariableReader(env);
  const [traces, metrics, logs] = (["traces", "metrics", "logs"] as const).map((signal) =>
    reader.collector(signal),
  );
  return {
    resource: reader.resource(name),
    traces: traces && { collector: traces, batching: reader.batching("BSP") },
    logs: logs && { collector: logs, batching: reader.batching("BLRP") },
    metrics: metrics && {
      collector: {
        ...metrics,
        timeoutMs: Math.min(
          metrics.timeoutMs,
          reader.number("OTEL_METRIC_EXPORT_TIMEOUT", OTEL_DEFAULTS.exportTimeout),
        ),
      },
      intervalMs: reader.number("OTEL_METRIC_EXPORT_INTERVAL", OTEL_DEFAULTS.metricInterval),
    },
    warnings: [...reader.warnings, ...unsupportedVariables(env)],
  };
}

class VariableReader {
  /**
   * The warnings about invalid variables. A set avoids duplicates, because traces, metrics and logs read some
   * of the same variables.
   */
  readonly warnings = new Set<string>();

  constructor(private readonly env: Variables) {}

  collector(signal: Signal): Collector | undefined {
    const url = this.#isSignalEnabled(signal) ? this.#readEndpointUrl(signal) : undefined;
    const headers = url === undefined ? undefined : this.#readHeaders(signal);
    if (url === undefined || headers === undefined) return undefined;
    const tlsFilePath = (setting: string): string | undefined => {
      const variable = this.#chooseVariableName(signal, setting);
      const path = this.#readVariable(variable);
      if (path !== undefined && !/^https:/i.test(url))
        this.warnings.add(
          `${variable} applies only to an https endpoint. Exports to an http endpoint are not encrypted`,
        );
      return path;
    };
    return {
      url,
      headers,
      timeoutMs: this.number(this.#chooseVariableName(signal, "TIMEOUT"), OTEL_DEFAULTS.timeout),
      proxy: proxyFor(
        url,
        readProxySettings(this.env, "OTLP", (warning) => this.warnings.add(warning)),
      ),
      tlsFiles: {
        ca: tlsFilePath("CERTIFICATE"),
        cert: tlsFilePath("CLIENT_CERTIFICATE"),
        key: tlsFilePath("CLIENT_KEY"),
      },
    };
  }

  batching(processor: "BSP" | "BLRP"): Batching {
    return {
      scheduledDelayMillis: this.number(
        `OTEL_${processor}_SCHEDULE_DELAY`,
        OTEL_DEFAULTS.delay[processor],
        0,
      ),
      exportTimeoutMillis: this.number(`OTEL_${processor}_EXPORT_TIMEOUT`, OTEL_DEFAULTS.exportTimeout),
      maxQueueSize: this.number(`OTEL_${processor}_MAX_QUEUE_SIZE`, OTEL_DEFAULTS.queueSize),
      maxExportBatchSize: this.number(`OTEL_${processor}_MAX_EXPORT_BATCH_SIZE`, OTEL_DEFAULTS.batchSize),
    };
  }

  /** Returns the resource attributes. The environment variables override the program's own values. */
  resource({ service, instance }: ProcessName): Record<string, string> {
    const attributes = parsePairs(this.#readVariable("OTEL_RESOURCE_ATTRIBUTES"));
    if (attributes === undefined)
      this.warnings.add(
        "OTEL_RESOURCE_ATTRIBUTES must be KEY=VALUE,KEY=VALUE with percent-encoding; it counts as unset",
      );
    return {
      "service.instance.id": instance,
      "service.version": QUORATE_VERSION,
      ...attributes,
      "service.name": this.#readVariable("OTEL_SERVICE_NAME") ?? attributes?.["service.name"] ?? service,
    };
  }

  number(variable: string, defaultValue: number, min = 1): number {
    const number = Number(this.#readVariable(variable) ?? defaultValue);
    if (Number.isInteger(number) && number >= min && number <= NUMBER_MAX) return number;
    this.warnings.add(`${variable} must be a whole number from ${min} to ${NUMBER_MAX}; it counts as unset`);
    return defaultValue;
  }

  #isSignalEnabled(signal: Signal): boolean {
    const variable = `OTEL_${signal.toUpperCase()}_EXPORTER`;
    const exporters = (this.#readVariable(variable) ?? "")
      .split(",")
      .flatMap((name) => name.trim().toLowerCase() || []);
    const unsupported = exporters.filter((name) => name !== "otlp" && name !== "none");
    if (unsupported.length > 0)
      this.warnings.add(
        `${signal} can't be sent by ${unsupported.join(", ")}: ${variable} must be otlp or none`,
      );
    if (exporters.length > 0) return exporters.includes("otlp");
    // Setting an endpoint enables only the export of traces. Metrics and logs must be enabled explicitly, so
    // that a process doesn't begin to send them after an upgrade.
    if (signal === "traces")
      return this.#readVariable(this.#chooseVariableName(signal, "ENDPOINT")) !== undefined;
    const endpointVariable = signalVariable(signal, "ENDPOINT");
    if (this.#readVariable(endpointVariable) !== undefined)
      this.warnings.add(`${endpointVariable} has no effect without ${variable}=otlp`);
    return false;
  }

  #readEndpointUrl(signal: Signal): string | undefined {
    const variable = this.#chooseVariableName(signal, "ENDPOINT");
    const endpoint = this.#readVariable(variable) ?? OTEL_DEFAULTS.endpoint;
    if (/^https?:\/\//i.test(endpoint) && URL.canParse(endpoint))
      return variable === signalVariable(signal, "ENDPOINT")
        ? endpoint
        : `${endpoint.replace(/\/+$/, "")}/v1/${signal}`;
    this.warnings.add(
      `nothing is sent to ${variable}: it must be a URL such as http://HOST:4318, not ${hideCredentials(endpoint)}`,
    );
    return undefined;
  }

  /**
   * Returns the HTTP headers for a signal's exports, or `undefined` if a header is malformed, which disables
   * the export. The SDK would only omit the malformed header. But without a login or tenant header, the data
   * could reach the wrong readers.
   */
  #readHeaders(signal: Signal): Record<string, string> | undefined {
    const headers: Record<string, string> = {};
    for (const variable of ["OTEL_EXPORTER_OTLP_HEADERS", signalVariable(signal, "HEADERS")]) {
      const pairs = parsePairs(this.#readVariable(variable));
      if (pairs === undefined || !Object.entries(pairs).every(isValidHeader)) {
        this.warnings.add(
          `${variable} must be NAME=VALUE,NAME=VALUE with percent-encoding. Nothing is sent without these headers`,
        );
        return undefined;
      }
      Object.assign(headers, pairs);
    }
    return headers;
  }

  /**
   * Returns the name of the environment variable for a setting: the signal-specific variable if it is set,
   * and otherwise the variable for all signals.
   */
  #chooseVariableName(signal: Signal, setting: string): string {
    const signalSpecificVariable = signalVariable(signal, setting);
    return this.#readVariable(signalSpecificVariable) === undefined
      ? `OTEL_EXPORTER_OTLP_${setting}`
      : signalSpecificVariable;
  }

  #readVariable(variable: string): string | undefined {
    return this.env[variable]?.trim() || undefined;
  }
}

function signalVariable(signal: Signal, setting: string): string {
  return `OTEL_EXPORTER_OTLP_${signal.toUpperCase()}_${setting}`;
}

function isValidHeader([name, value]: readonly [string, string]): boolean {
  return HEADER_NAME.test(name) && HEADER_VALUE.test(value);
}

/** Parses `key=value,key=value` with percent-encoding. Returns `undefined` if any pair is malformed. */
function parsePairs(text = ""): Record<string, string> | undefined {
  const pairs: Record<string, string> = {};
  for (const pair of text.split(",").flatMap((part) => part.trim() || [])) {
    const separatorIndex = pair.indexOf("=");
    if (separatorIndex < 1) return undefined;
    try {
      pairs[pair.slice(0, separatorIndex).trim()] = decodeURIComponent(pair.slice(separatorIndex + 1).trim());
    } catch {
      return undefined;
    }
  }
  return pairs;
}
