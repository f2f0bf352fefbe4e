import { once } from "node:events";
import {
  createServer,
  type IncomingHttpHeaders,
  type IncomingMessage,
  type RequestListener,
  type Server,
} from "node:http";
import { createServer as createTlsServer, type ServerOptions } from "node:https";
import type { AddressInfo } from "node:net";
import { gunzipSync } from "node:zlib";
import {
  decodeLogs,
  decodeMetrics,
  decodeSpans,
  type ExportedLog,
  type ExportedMetric,
  type ExportedSpan,
} from "./otlp-messages";

/** An OpenTelemetry collector for tests (OTLP, protobuf over HTTP). Keeps all spans, metrics and logs. */
export class TraceCollector implements AsyncDisposable {
  /** The body of each request. */
  readonly exports: Buffer[] = [];
  /** The URL path of each request. */
  readonly paths: (string | undefined)[] = [];
  /** The headers of each request. */
  readonly headers: IncomingHttpHeaders[] = [];
  /** The HTTP status of the next responses, or "hang" for no response. */
  response: number | "hang" = 200;
  /** The body of the next responses. */
  responseBody: Uint8Array | undefined;
  readonly #server: Server;

  private constructor(private readonly tls: ServerOptions | undefined) {
    const receive: RequestListener = (request, response) => {
      const chunks: Buffer[] = [];
      request.on("data", (chunk: Buffer) => chunks.push(chunk));
      request.on("end", () => {
        this.#record(request, Buffer.concat(chunks));
        if (this.response !== "hang") response.writeHead(this.response).end(this.responseBody);
      });
    };
    this.#server = tls === undefined ? createServer(receive) : createTlsServer(tls, receive);
  }

  static async start(tls?: ServerOptions): Promise<TraceCollector> {
    const collector = new TraceCollector(tls);
    collector.#server.listen(0, "127.0.0.1");
    await once(collector.#server, "listening");
    return collector;
  }

  get url(): string {
    const { port } = this.#server.address() as AddressInfo;
    return `${this.tls === undefined ? "http" : "https"}://127.0.0.1:${port}`;
  }

  get spans(): ExportedSpan[] {
    return this.#bodiesOf("traces").flatMap(decodeSpans);
  }

  /** The data points of all exports, the oldest first. */
  get metrics(): ExportedMetric[] {
    return this.#bodiesOf("metrics").flatMap(decodeMetrics);
  }

  get logs(): ExportedLog[] {
    return this.#bodiesOf("logs").flatMap(decodeLogs);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.closeAllConnections();
    this.#server.close();
    await once(this.#server, "close");
  }

  #record({ url, headers }: IncomingMessage, body: Buffer): void {
    this.exports.push(headers["content-encoding"] === "gzip" ? gunzipSync(body) : body);
    this.paths.push(url);
    this.headers.push(headers);
  }

  #bodiesOf(signal: "traces" | "metrics" | "logs"): Buffer[] {
    const signalOf = (path = ""): string => /(?:metrics|logs)$/.exec(path)?.[0] ?? "traces";
    return this.exports.filter((_body, index) => signalOf(this.paths[index]) === signal);
  }
}
