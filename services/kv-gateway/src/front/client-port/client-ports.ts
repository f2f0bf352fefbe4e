import type { Socket } from "node:net";
import {
  sendPlainText,
  HttpAccess,
  type AccessOptions,
  type ConnectionHandler,
  type HttpHandler,
} from "@quorate/http-server";
import {
  isEncryptedUrl,
  toTlsOptions,
  tlsWarnings,
  withPort,
  type AutoTlsSettings,
  type TlsSettings,
} from "@quorate/options";
import type { Logger } from "@quorate/telemetry";
import type { TlsOptions } from "@quorate/tls";
import { type GrpcServerDependencies, type GrpcServerOptions, GrpcServer } from "../grpc/server";
import type { HttpApi } from "../http/http-api";
import { serveWebUi } from "../http/web-ui-handler";
import type { WebUiCode } from "../http/web-ui-code";
import { ConnectionLimits, connectionsWithinOpenFiles } from "../../middleware/limits/connection-limits";
import type { LimitListener } from "../../middleware/limits/limit-counters";
import { Http1Server, type Http1ServerOptions } from "../http/http1-server";
import { serveOverHttp2 } from "../http/http2-exchange";
import { ClientPort, type ProtocolServers } from "./client-port";

export interface ClientPortsOptions extends TlsSettings, AutoTlsSettings, Omit<AccessOptions, "ownUrls"> {
  readonly listenClientUrls: readonly string[];
  /** If set, HTTP requests are served only at these URLs, and `listenClientUrls` serve only gRPC. */
  readonly listenClientHttpUrls?: readonly string[] | undefined;
  readonly listenMetricsUrls?: readonly string[] | undefined;
  /** If set, the web UI is served only at these URLs. */
  readonly listenPageUrls?: readonly string[] | undefined;
  /** The shortest interval at which a client may send keepalive pings. */
  readonly grpcKeepaliveMinTimeMs: number;
  readonly grpcKeepaliveIntervalMs: number;
  readonly grpcKeepaliveTimeoutMs: number;
  readonly messageBytesMax: number;
  readonly maxConnections: number;
  readonly maxConnectionsPerAddress: number;
  readonly maxConcurrentStreams: number;
}

export interface ClientPortsDependencies extends Omit<
  GrpcServerDependencies,
  "nonGrpcHandler" | "isOriginAllowed"
> {
  readonly api: HttpApi;
  /** Loads the code of the web UI. Default: no web UI is served. */
  readonly loadWebUi?: (() => WebUiCode | undefined) | undefined;
  readonly logger: Logger;
  readonly limitReached: LimitListener;
}

/** The URLs on which the gateway listens, with their actual port numbers. */
export interface ClientPortUrls {
  readonly client: readonly string[];
  /** The URLs that serve only HTTP, and no gRPC. */
  readonly http: readonly string[];
  readonly webUi: readonly string[];
  readonly metrics: readonly string[];
}

/**
 * The empty method table for an address that serves no gRPC. A gRPC call to such an address fails with
 * UNIMPLEMENTED and the name of the service.
 */
const NO_METHODS: ClientPortsDependencies["methods"] = { unary: {}, streams: {} };

const METRICS_CONNECTIONS_MAX = 1000;

const refuseHttp: HttpHandler = (_request, response) =>
  sendPlainText(
    response,
    415,
    "This address serves only gRPC. JSON and pages have an address of their own.\n",
  );

/** The listeners and servers for all addresses at which a gateway serves etcd's clients. */
export class ClientPorts {
  readonly #ports: ClientPort[] = [];
  readonly #servers: ClientPortServer[] = [];
  #urls: ClientPortUrls = { client: [], http: [], webUi: [], metrics: [] };
  /**
   * The TLS options. They are built once and shared by all addresses, because with `--auto-tls` each build
   * may generate a new certificate.
   */
  #tls: TlsOptions | undefined;
  readonly #limits: ConnectionLimits;
  /**
   * The limits for connections to the metrics addresses. They are separate, so that a flood of clients can't
   * lock out the monitoring.
   */
  readonly #metricsLimits: ConnectionLimits;

  private constructor(
    private readonly options: ClientPortsOptions,
    private readonly dependencies: ClientPortsDependencies,
  ) {
    const limits = {
      connectionsMax: connectionsWithinOpenFiles(options.maxConnections),
      addressConnectionsMax: options.maxConnectionsPerAddress,
    };
    this.#limits = new ConnectionLimits(limits, dependencies.limitReached);
    this.#metricsLimits = new ConnectionLimits(
      { ...limits, connectionsMax: METRICS_CONNECTIONS_MAX, isForMonitoring: true },
      dependencies.limitReached,
    );
  }

  /**
   * @throws {ListenError} An address can't be used.
   * @throws {TlsFilesError} A certificate or key is invalid.
   */
  static async listen(
    options: ClientPortsOptions,
    dependencies: ClientPortsDependencies,
  ): Promise<ClientPorts> {
    const {
      listenClientUrls,
      listenClientHttpUrls = [],
      listenMetricsUrls = [],
      listenPageUrls = [],
    } = options;
    const { api, methods, loadWebUi } = dependencies;
    const ownUrls = [
      ...(options.advertiseClientUrls ?? []),
      ...[listenClientUrls, listenClientHttpUrls, listenPageUrls, listenMetricsUrls].flat(),
    ];
    const clientAccess = new HttpAccess({ ...options, ownUrls });
    // As in etcd, the host whitelist doesn't restrict the metrics addresses. There, a whitelisted host only
    // counts as one of the gateway's own URLs, so that browsers may use that host.
    const whitelistedUrls = options.hostWhitelist?.map((host) => `http://${host}`) ?? [];
    const metricsAccess = new HttpAccess({
      corsOrigins: options.corsOrigins,
      ownUrls: [...ownUrls, ...whitelistedUrls],
    });
    const handlerWithWebUi = loadWebUi ? serveWebUi(loadWebUi, api.fullHandler) : api.fullHandler;
    const httpHandler = listenPageUrls.length === 0 ? handlerWithWebUi : api.fullHandler;
    const clientUrlHttpHandler = listenClientHttpUrls.length > 0 ? refuseHttp : httpHandler;
    for (const warning of tlsWarnings(options)) dependencies.logger.warn(warning);
    const ports = new ClientPorts(options, dependencies);
    try {
      ports.#urls = {
        client: await ports.#listenOnUrls(listenClientUrls, methods, clientUrlHttpHandler, clientAccess),
        http: await ports.#listenOnUrls(listenClientHttpUrls, NO_METHODS, httpHandler, clientAccess),
        webUi: await ports.#listenOnUrls(listenPageUrls, NO_METHODS, handlerWithWebUi, clientAccess),
        metrics: await ports.#listenOnUrls(
          listenMetricsUrls,
          NO_METHODS,
          api.monitoringHandler,
          metricsAccess,
          ports.#metricsLimits,
        ),
      };
    } catch (error) {
      ports.close();
      throw error;
    }
    return ports;
  }

  get urls(): ClientPortUrls {
    return this.#urls;
  }

  /** The number of client connections, without those to the addresses for metrics. */
  get connectionCount(): number {
    return this.#limits.count;
  }

  /** Stops accepting connections. Existing ones are still served. Idempotent. */
  close(): void {
    for (const port of this.#ports) port.stop();
  }

  /**
   * Ends all streams, waits up to `graceMs` for running requests, then closes all connections. Idempotent.
   */
  async stop(graceMs: number): Promise<void> {
    this.close();
    const stopPromises = this.#servers.map((server) => server.stop(graceMs));
    this.dependencies.api.stop();
    await Promise.all(stopPromises);
  }

  async #listenOnUrls(
    urls: readonly string[],
    methods: GrpcServerDependencies["methods"],
    httpHandler: HttpHandler,
    access: HttpAccess,
    limits = this.#limits,
  ): Promise<string[]> {
    if (urls.length === 0) return [];
    const { logger, api: _, ...dependencies } = this.dependencies;
    const server = new ClientPortServer(this.#serverOptions(), {
      ...dependencies,
      methods,
      http: access.guard(httpHandler),
      isOriginAllowed: (headers, isEncrypted) => access.findRefusal({ headers }, isEncrypted) === undefined,
    });
    this.#servers.push(server);
    const listeningUrls: string[] = [];
    for (const urlsOfAddress of groupByAddress(urls)) {
      const port = await ClientPort.listen(
        {
          url: urlsOfAddress[0]!,
          tls: urlsOfAddress.some(isEncryptedUrl) ? (this.#tls ??= toTlsOptions(this.options)) : undefined,
          plain: !urlsOfAddress.every(isEncryptedUrl),
          limits,
        },
        { http1: server.http1, http2: server.http2, logger },
      );
      this.#ports.push(port);
      for (const url of urlsOfAddress) listeningUrls.push(withPort(url, port.port));
    }
    return listeningUrls;
  }

  #serverOptions(): GrpcServerOptions {
    const { options } = this;
    const keepalive = {
      minTimeMs: options.grpcKeepaliveMinTimeMs,
      intervalMs: options.grpcKeepaliveIntervalMs,
      timeoutMs: options.grpcKeepaliveTimeoutMs,
    };
    return {
      messageBytesMax: options.messageBytesMax,
      keepalive,
      streamsMax: options.maxConcurrentStreams,
      clientCertAuth: options.clientCertAuth,
    };
  }
}

/** Groups URLs by host and port. As in etcd, `http://` and `https://` may share an address. */
function groupByAddress(urls: readonly string[]): string[][] {
  const groups = new Map<string, string[]>();
  for (const url of urls) {
    const address = url.replace(/^\w+:\/\//, "");
    groups.getOrInsert(address, []).push(url);
  }
  return [...groups.values()];
}

export type ClientPortServerOptions = GrpcServerOptions & Http1ServerOptions;

export interface ClientPortServerDependencies extends Omit<GrpcServerDependencies, "nonGrpcHandler"> {
  /** Handles every request that isn't a gRPC call. */
  readonly http: ConnectionHandler;
}

/**
 * Serves all connections of a client port. Each request is routed to gRPC or to the HTTP API by its headers,
 * so HTTP/2 can carry both.
 */
export class ClientPortServer implements ProtocolServers, AsyncDisposable {
  readonly #http1: Http1Server;
  readonly #http2: GrpcServer;
  readonly #slowReaders: GrpcServerDependencies["slowReaders"];

  constructor(options: ClientPortServerOptions, { http, ...dependencies }: ClientPortServerDependencies) {
    this.#slowReaders = dependencies.slowReaders;
    this.#http1 = new Http1Server(options, http, dependencies.limitReached);
    this.#http2 = new GrpcServer(options, { ...dependencies, nonGrpcHandler: serveOverHttp2(http) });
  }

  readonly http1 = (socket: Socket): void => {
    this.#slowReaders?.add(socket, {
      get unsentBytes() {
        return socket.writableLength;
      },
      get sentBytes() {
        return socket.bytesWritten - socket.writableLength;
      },
    });
    this.#http1.accept(socket);
  };

  readonly http2 = (socket: Socket, isEncrypted: boolean): void => this.#http2.accept(socket, isEncrypted);

  /**
   * Takes no more requests, waits up to `graceMs` for running ones, then closes all connections. Idempotent.
   */
  async stop(graceMs: number): Promise<void> {
    await Promise.all([this.#http1.stop(graceMs), this.#http2.stop(graceMs)]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop(0);
  }
}
