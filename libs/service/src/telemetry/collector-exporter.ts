// Adds two things to an exporter of the SDK. It reports what a collector has rejected in a successful response, which the SDK tells only
// to its diagnostic log. And it goes around a proxy that has never worked, because earlier releases ignored the proxy variables, and
// their users had no reason to put the collector into NO_PROXY.
import { connect } from "node:net";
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
  /** Settles when the exports have ended that may try both ways. */
  #finding: Promise<void> = Promise.resolve();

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
    if (direct === undefined) return this.#send(this.#current, items, done);
    const sending = this.#findWay(direct, items).then(done);
    this.#finding = Promise.allSettled([this.#finding, sending]).then(() => undefined);
  }

  async forceFlush(): Promise<void> {
    await this.#finding;
    await this.#current.forceFlush();
  }

  async shutdown(): Promise<void> {
    await this.forceFlush();
    await this.#current.shutdown();
  }

  async #findWay(direct: Exporter<Items, Result>, items: Items): Promise<Result> {
    const send = (exporter: Exporter<Items, Result>): Promise<Result> =>
      new Promise((resolve) => this.#send(exporter, items, resolve));
    // The SDK would try a proxy that is down until its timeout, and a process that exits doesn't wait so long.
    const unreachable = await connectError(this.collector);
    const proxied = unreachable === undefined ? await send(this.#current) : undefined;
    const error = unreachable ?? proxied?.error;
    if (error === undefined) {
      this.#direct = undefined;
      return proxied!;
    }
    const result = await send(direct);
    if (result.error !== undefined) return proxied ?? result;
    if (this.#direct !== undefined) {
      [this.#current, this.#direct] = [direct, undefined];
      this.notify({ kind: "proxy-bypassed", reason: exportFailureText(error) });
    }
    return result;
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

/** Returns why the proxy takes no connection. */
function connectError({ proxy = "", timeoutMs }: Collector): Promise<Error | undefined> {
  const { hostname, port, protocol } = new URL(proxy);
  const address = {
    host: hostname.replace(/^\[|\]$/g, ""),
    port: Number(port || (protocol === "https:" ? 443 : 80)),
  };
  return new Promise((resolve) => {
    const socket = connect({ ...address, timeout: timeoutMs }, () => socket.destroy());
    socket.on("timeout", () => socket.destroy(new Error("the proxy doesn't answer")));
    socket.on("error", resolve).on("close", () => resolve(undefined));
  });
}
