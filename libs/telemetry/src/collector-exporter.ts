// Wraps an OTLP exporter of the OpenTelemetry SDK, to report the items that a collector rejects in a "partial
// success" response. The SDK itself reports them only to its diagnostic log.
import { diag, DiagLogLevel } from "@opentelemetry/api";
import { printable } from "@quorate/base";
import type { PartialSuccess } from "./export-failures";
import { exporterOptions, type ExporterOptions } from "./exporter-options";
import type { Collector } from "./otlp-settings";

interface Exporter<Items, Result> {
  export(items: Items, done: (result: Result) => void): void;
  forceFlush(): Promise<void>;
  shutdown(): Promise<void>;
}

const PARTIAL_SUCCESS_LOG_MESSAGE = "Received Partial Success response:";
const COLLECTOR_MESSAGE_LENGTH_MAX = 300;

/**
 * The `partial_success` field of the OTLP response that is being handled, as JSON. It is captured from the
 * SDK's diagnostic log, which the SDK writes synchronously just before it calls the export's callback.
 */
let partialSuccessJson: string | undefined;

export class CollectorExporter<Items, Result> implements Exporter<Items, Result> {
  readonly #exporter: Exporter<Items, Result>;

  constructor(
    createExporter: (options: ExporterOptions) => Exporter<Items, Result>,
    private readonly collector: Collector,
    /** Called when the collector rejects some items of an export, or warns about them. */
    private readonly notify: (notice: PartialSuccess) => void,
  ) {
    const ignore = (): void => undefined;
    const warn = (message: string, json: unknown): void => {
      if (message === PARTIAL_SUCCESS_LOG_MESSAGE) partialSuccessJson = String(json);
    };
    diag.setLogger({ error: ignore, warn, info: ignore, debug: ignore, verbose: ignore }, DiagLogLevel.WARN);
    this.#exporter = createExporter(exporterOptions(collector));
  }

  forceFlush(): Promise<void> {
    return this.#exporter.forceFlush();
  }

  shutdown(): Promise<void> {
    return this.#exporter.shutdown();
  }

  export(items: Items, done: (result: Result) => void): void {
    this.#exporter.export(items, (result) => {
      const json = partialSuccessJson;
      partialSuccessJson = undefined;
      if (json !== undefined) this.#reportRejected(json);
      done(result);
    });
  }

  #reportRejected(json: string): void {
    const fields = JSON.parse(json) as Readonly<Record<string, string | number | undefined>>;
    const rejectedCount = Math.max(
      0,
      Number(fields.rejectedSpans ?? fields.rejectedDataPoints ?? fields.rejectedLogRecords) || 0,
    );
    // The collector's message may echo a request header, which is a secret.
    const secrets = Object.values(this.collector.headers).flatMap((value) => value.match(/\S{4,}/g) ?? []);
    const message = secrets.reduce(
      (text, secret) => text.replaceAll(secret, "…"),
      `${fields.errorMessage ?? ""}`,
    );
    if (rejectedCount > 0 || message !== "")
      this.notify({ rejectedCount, reason: printable(message.slice(0, COLLECTOR_MESSAGE_LENGTH_MAX)) });
  }
}
