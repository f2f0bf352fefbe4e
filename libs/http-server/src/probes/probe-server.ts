import type { Server as HttpServer } from "node:http";
import { createServer, type AddressInfo, type Server, type Socket } from "node:net";
import { systemClock, utf8 } from "@quorate/base";
import { isEncryptedUrl, toTlsOptions, type TlsSettings } from "@quorate/options";
import { exportMetrics, MetricRegistry, METRICS_CONTENT_TYPE, FILE_DESCRIPTORS } from "@quorate/telemetry";
import { TlsTermination, type TlsDependencies, type TlsOptions } from "@quorate/tls";
import { registerProcessMetrics } from "./process-metrics";
import { sendResponse } from "../http-exchange";
import type { HealthCheck } from "./health-check";
import { HttpAccess, type ConnectionHandler } from "../http-access";
import { createHttp1Server } from "../http1-server";
import { listenOn, registerListenUrls } from "../listen";
import { createGetRouter } from "../get-router";
import { healthRoute, probeRoutes, runHealthChecks } from "./probe-routes";

export interface ProbeServerOptions {
  /**
   * Addresses `http://HOST:PORT` or `https://HOST:PORT`; port 0 takes a free one. An empty list serves
   * nothing.
   */
  readonly urls: readonly string[];
  /** The TLS settings for the `https://` addresses. */
  readonly tls?: TlsOptions | undefined;
}

/** Extracts the probe server's options from a service's settings. */
export function probeServerOptions(
  options: TlsSettings & { readonly listenMetricsUrls?: readonly string[] | undefined },
): ProbeServerOptions {
  return { urls: options.listenMetricsUrls ?? [], tls: toTlsOptions(options) };
}

export interface ProbeServerDependencies {
  /** The checks of `/readyz` and `/health`. */
  readonly ready: readonly HealthCheck[];
  /** The checks of `/livez`, for faults that only a restart can fix. Default: none. */
  readonly live?: readonly HealthCheck[];
  /**
   * The registry that `/metrics` serves. The server adds the process metrics to it. Default: a new registry.
   */
  readonly registry?: MetricRegistry;
  /** Logs refused TLS clients and reloaded certificates. */
  readonly logger?: TlsDependencies["logger"];
}

/** The timeouts for this server's clients, which are health probes and Prometheus. */
const TIMEOUTS = { headersMs: 10_000, requestMs: 10_000, keepAliveMs: 5000 };
const CONNECTIONS_MAX = 256;

/**
 * Serves `/livez`, `/readyz`, `/health` and `/metrics` of a process that serves nothing else over HTTP.
 * `/livez` fails only for faults that a restart can fix. The same metrics are exported by OTLP, also if the
 * server has no address.
 */
export class ProbeServer implements AsyncDisposable {
  readonly #listeners: Server[] = [];
  readonly #http: HttpServer;
  readonly #tls: TlsTermination | undefined;
  #metricExport: AsyncDisposable | undefined;

  private constructor(
    handler: ConnectionHandler,
    tls: TlsOptions | undefined,
    logger: TlsDependencies["logger"],
  ) {
    this.#http = createHttp1Server(TIMEOUTS, (request, response) =>
      handler(request, response, "encrypted" in request.socket),
    );
    // This HTTP server never listens itself: it is handed its sockets. But Node tracks connections only after
    // the event "listening", and without tracking it could neither time them out nor close them.
    this.#http.emit("listening");
    const opened = (socket: Socket): void => void this.#http.emit("connection", socket);
    if (tls !== undefined)
      this.#tls = new TlsTermination(
        { ...tls, protocols: ["http/1.1"] },
        { now: systemClock.now, opened, logger },
      );
  }

  /**
   * @throws {ListenError} An address is in use.
   * @throws {TlsFilesError} A certificate or key is invalid.
   */
  static async listen(
    { urls, tls }: ProbeServerOptions,
    { ready, live = [], registry = new MetricRegistry(), logger }: ProbeServerDependencies,
  ): Promise<ProbeServer> {
    registerProcessMetrics(registry);
    const routes = new Map([
      healthRoute(registry, (_query, report) =>
        runHealthChecks(ready, (faults) => report(faults.find((fault) => fault !== undefined))),
      ),
      ...probeRoutes("livez", live, registry),
      ...probeRoutes("readyz", ready, registry),
      [
        "/metrics",
        (_request, response) => sendResponse(response, 200, METRICS_CONTENT_TYPE, utf8(registry.text())),
      ],
    ]);
    const handler = new HttpAccess({ ownUrls: urls, lacksAccessFlags: true }).guard(createGetRouter(routes));
    const server = new ProbeServer(handler, urls.some(isEncryptedUrl) ? tls : undefined, logger);
    try {
      registerListenUrls(urls);
      for (const url of urls) await server.#listen(url);
    } catch (error) {
      await server[Symbol.asyncDispose]();
      throw error;
    }
    server.#metricExport = exportMetrics((done) => done(registry.text()));
    return server;
  }

  /**
   * The ports that the server listens on. Where a URL has port 0, this is the port that the system has
   * chosen.
   */
  get ports(): readonly number[] {
    return this.#listeners.map((listener) => (listener.address() as AddressInfo).port);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const listener of this.#listeners.splice(0)) listener.close();
    this.#http.close().closeAllConnections();
    await this.#metricExport?.[Symbol.asyncDispose]();
  }

  async #listen(url: string): Promise<void> {
    const listener = createServer({ allowHalfOpen: true }, (socket) => {
      if (!FILE_DESCRIPTORS.admit(socket, "monitoring")) socket.destroy();
      else if (isEncryptedUrl(url)) this.#tls!.accept(socket);
      else this.#http.emit("connection", socket);
    });
    listener.maxConnections = CONNECTIONS_MAX;
    await listenOn(listener, url);
    this.#listeners.push(listener);
  }
}
