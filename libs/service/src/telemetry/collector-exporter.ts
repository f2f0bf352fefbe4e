// Adds two things to an exporter of the SDK. It reports what a collector has rejected in a successful response, which the SDK tells only
// to its diagnostic log. And it goes around a proxy that has never worked, because earlier releases ignored the proxy variables, and
// their users had no reason to put the collector into NO_PROXY.
import { diag, DiagLogLevel } from "@opentelemetry/api";
import { printable } from "@quorate/base";
import type { ExportNotice } from "./export-failures";
import { exporterOptions, exportFailureText, type ExporterOptions } from "./exporter-options";
import type { Collector } from "./otlp-settings";

interface Exporter<Items, Result> {
  export(items: Items, done: (result: Result) => void): void;
  forceFlush(): Promise<void>;
  shutdown(): Promise<void>;
}

const PARTIAL_SUCCESS = "Received Partial Success response:";
const MESSAGE_LENGTH_MAX = 300;

/** The `partial_success` of the response that is being handled, as JSON. The SDK logs it just before it calls back, in the same turn. */
let partialSuccess: string | undefined;

export class CollectorExporter<Items, Result extends { readonly error?: Error }> implements Exporter<
  Items,
  Result
> {
  #current: Exporter<Items, Result>;
  /** The way without the proxy, until one of the two ways has worked. */
  #direct: Exporter<Items, Result> | undefined;

  constructor(
    create: (options: ExporterOptions) => Exporter<Items, Result>,
    private readonly collector: Collector,
    private readonly notify: (notice: ExportNotice) => void,
  ) {
    const ignore = (): void => undefined;
    const warn = (message: string, json: unknown): void => {
      if (message === PARTIAL_SUCCESS) partialSuccess = String(json);
    };
    diag.setLogger({ error: ignore, warn, info: ignore, debug: ignore, verbose: ignore }, DiagLogLevel.WARN);
    this.#current = create(exporterOptions(collector));
    if (collector.proxy !== undefined)
      this.#direct = create(exporterOptions({ ...collector, proxy: undefined }));
  }

  export(items: Items, done: (result: Result) => void): void {
    const direct = this.#direct;
    this.#send(this.#current, items, (result) => {
      const { error } = result;
      if (error === undefined) this.#direct = undefined;
      if (error === undefined || direct === undefined) return done(result);
      this.#send(direct, items, (second) => {
        if (second.error !== undefined) return done(result);
        if (this.#direct !== undefined) {
          [this.#current, this.#direct] = [direct, undefined];
          this.notify({ kind: "proxy-bypassed", reason: exportFailureText(error) });
        }
        done(second);
      });
    });
  }

  async forceFlush(): Promise<void> {
    await this.#current.forceFlush();
    await this.#direct?.forceFlush();
  }

  async shutdown(): Promise<void> {
    await this.forceFlush();
    await this.#current.shutdown();
  }

  #send(exporter: Exporter<Items, Result>, items: Items, done: (result: Result) => void): void {
    exporter.export(items, (result) => {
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
    // The collector may repeat a header, which is a secret.
    const secrets = Object.values(this.collector.headers).flatMap((value) => value.match(/\S{4,}/g) ?? []);
    const message = secrets.reduce(
      (text, secret) => text.replaceAll(secret, "…"),
      `${fields.errorMessage ?? ""}`,
    );
    if (count > 0 || message !== "")
      this.notify({ kind: "rejected", count, reason: printable(message.slice(0, MESSAGE_LENGTH_MAX)) });
  }
}
