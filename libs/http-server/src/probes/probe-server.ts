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
   * The listen URLs, `http://HOST:PORT` or `https://HOST:PORT`. Port 0 selects a free port. With an empty
   * list, the server doesn't listen.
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
   * The metric registry that `/metrics` serves. The server adds the process metrics to this registry.
   * Default: a new registry.
   */
  readonly registry?: MetricRegistry;
  /** Logs refused TLS clients and reloaded certificates. */
  readonly logger?: TlsDependencies["logger"];
}

/** The timeouts for this server's clients, which are health probes and Prometheus. */
const HTTP_TIMEOUTS = { headersMs: 10_000, requestMs: 10_000, keepAliveMs: 5000 };
const CONNECTIONS_MAX = 256;

/**
 * Serves `/livez`, `/readyz`, `/health` and `/metrics` for a process that has no other HTTP endpoints.
 * `/livez` fails only for faults that a restart can fix. The metrics are also exported over OTLP, even if the
 * server has no listen address.
 */
export class ProbeServer implements AsyncDisposable {
  readonly #listeners: Server[] = [];
  readonly #httpServer: HttpServer;
  readonly #tls: TlsTermination | undefined;
  #metricExporter: AsyncDisposable | undefined;

  private constructor(
    handler: ConnectionHandler,
    tls: TlsOptions | undefined,
    logger: TlsDependencies["logger"],
  ) {
    this.#httpServer = createHttp1Server(HTTP_TIMEOUTS, (request, response) =>
      handler(request, response, "encrypted" in request.socket),
    );
    // This HTTP server never listens itself: separate listeners pass their sockets to it. Node tracks a
    // server's connections only after the "listening" event, and can't time out or close untracked
    // connections. So the event is emitted by hand.
    this.#httpServer.emit("listening");
    const passToHttpServer = (socket: Socket): void => void this.#httpServer.emit("connection", socket);
    if (tls !== undefined)
      this.#tls = new TlsTermination(
        { ...tls, protocols: ["http/1.1"] },
        { now: systemClock.now, opened: passToHttpServer, logger },
      );
  }

  /**
   * @throws {ListenError} An address is in use.
   * @throws {TlsFilesError} A certificate or key is invalid.
   */
  static async listen(
    { urls, tls }: ProbeServerOptions,
    {
      ready: readinessChecks,
      live: livenessChecks = [],
      registry = new MetricRegistry(),
      logger,
    }: ProbeServerDependencies,
  ): Promise<ProbeServer> {
    registerProcessMetrics(registry);
    const routes = new Map([
      healthRoute(registry, (_query, report) =>
        runHealthChecks(readinessChecks, (faults) => report(faults.find((fault) => fault !== undefined))),
      ),
      ...probeRoutes("livez", livenessChecks, registry),
      ...probeRoutes("readyz", readinessChecks, registry),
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
    server.#metricExporter = exportMetrics((done) => done(registry.text()));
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
    this.#httpServer.close().closeAllConnections();
    await this.#metricExporter?.[Symbol.asyncDispose]();
  }

  async #listen(url: string): Promise<void> {
    const listener = createServer({ allowHalfOpen: true }, (socket) => {
      if (!FILE_DESCRIPTORS.admit(socket, "monitoring")) socket.destroy();
      else if (isEncryptedUrl(url)) this.#tls!.accept(socket);
      else this.#httpServer.emit("connection", socket);
    });
    listener.maxConnections = CONNECTIONS_MAX;
    await listenOn(listener, url);
    this.#listeners.push(listener);
  }
}
