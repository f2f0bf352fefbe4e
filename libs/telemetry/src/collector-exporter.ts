// Wraps an OTLP exporter of the SDK, to report the items that a collector rejects in a partial success. The
// SDK reports that only to its diagnostic log.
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

const PARTIAL_SUCCESS = "Received Partial Success response:";
const MESSAGE_LENGTH_MAX = 300;

/**
 * The `partial_success` of the response that is being handled, as JSON. The SDK logs it synchronously, just
 * before it calls back.
 */
let partialSuccess: string | undefined;

export class CollectorExporter<Items, Result> implements Exporter<Items, Result> {
  readonly #exporter: Exporter<Items, Result>;

  constructor(
    create: (options: ExporterOptions) => Exporter<Items, Result>,
    private readonly collector: Collector,
    private readonly notify: (notice: PartialSuccess) => void,
  ) {
    const ignore = (): void => undefined;
    const warn = (message: string, json: unknown): void => {
      if (message === PARTIAL_SUCCESS) partialSuccess = String(json);
    };
    diag.setLogger({ error: ignore, warn, info: ignore, debug: ignore, verbose: ignore }, DiagLogLevel.WARN);
    this.#exporter = create(exporterOptions(collector));
  }

  forceFlush(): Promise<void> {
    return this.#exporter.forceFlush();
  }

  shutdown(): Promise<void> {
    return this.#exporter.shutdown();
  }

  export(items: Items, done: (result: Result) => void): void {
    this.#exporter.export(items, (result) => {
      const json = partialSuccess;
      partialSuccess = undefined;
      if (json !== undefined) this.#reportRejected(json);
      done(result);
    });
  }

  #reportRejected(json: string): void {
    const fields = JSON.parse(json) as Readonly<Record<string, string | number | undefined>>;
    const count = Math.max(
      0,
      Number(fields.rejectedSpans ?? fields.rejectedDataPoints ?? fields.rejectedLogRecords) || 0,
    );
    // The collector's message may echo a request header, which is a secret.
    const secrets = Object.values(this.collector.headers).flatMap((value) => value.match(/\S{4,}/g) ?? []);
    const message = secrets.reduce(
      (text, secret) => text.replaceAll(secret, "…"),
      `${fields.errorMessage ?? ""}`,
    );
    if (count > 0 || message !== "")
      this.notify({ rejectedCount: count, reason: printable(message.slice(0, MESSAGE_LENGTH_MAX)) });
  }
}
