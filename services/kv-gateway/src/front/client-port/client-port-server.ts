import type { Socket } from "node:net";
import { GrpcServer, type GrpcServerDependencies, type GrpcServerOptions } from "../grpc/server";
import type { ConnectionHandler } from "../http/access-control";
import { Http1Server, type Http1ServerOptions } from "../http/http1-server";
import { serveOverHttp2 } from "../http/http2-exchange";
import type { ProtocolServers } from "./client-port";

export type ClientPortServerOptions = GrpcServerOptions & Http1ServerOptions;

export interface ClientPortServerDependencies extends Omit<GrpcServerDependencies, "others"> {
  /** Answers every request that is no gRPC call. */
  readonly http: ConnectionHandler;
}

/** Serves all connections of a client port. The request decides whether it goes to gRPC or to the HTTP API, not the version of HTTP. */
export class ClientPortServer implements ProtocolServers, AsyncDisposable {
  readonly #http1: Http1Server;
  readonly #http2: GrpcServer;

  constructor(options: ClientPortServerOptions, { http, ...dependencies }: ClientPortServerDependencies) {
    this.#http1 = new Http1Server(options, http, dependencies.limitReached);
    this.#http2 = new GrpcServer(options, { ...dependencies, others: serveOverHttp2(http) });
  }

  readonly http1 = (socket: Socket): void => this.#http1.take(socket);

  readonly http2 = (socket: Socket, isEncrypted: boolean): void => this.#http2.take(socket, isEncrypted);

  /** Takes no more requests, waits up to `graceMs` for running ones, then closes all connections. Idempotent. */
  async stop(graceMs: number): Promise<void> {
    await Promise.all([this.#http1.stop(graceMs), this.#http2.stop(graceMs)]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop(0);
  }
}
