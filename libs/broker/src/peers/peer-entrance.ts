import { createServer, type Server, type Socket } from "node:net";
import { isEncryptedUrl, listenOn } from "@quorate/service";
import { TlsTermination, type TlsOptions } from "@quorate/tls";
import type { RoutesDependencies } from "./broker-routes";
import { joinBrokers } from "./join-brokers";
import type { LoopbackTls } from "./loopback-tls";

export interface PeerEntranceOptions {
  /** The broker's port for other brokers, on the loopback address. */
  readonly brokerPort: number;
  /** For `https://` and `unixs://` URLs. */
  readonly tls: TlsOptions | undefined;
}

export interface PeerEntranceDependencies extends RoutesDependencies {
  readonly loopback: LoopbackTls;
  /** Gets the addresses of brokers that another one tells about. */
  readonly heardOf: (address: string) => void;
}

/** Accepts the other members' brokers at the peer URLs, and connects them with this member's broker. */
export class PeerEntrance {
  readonly #servers: Server[] = [];

  constructor(
    private readonly options: PeerEntranceOptions,
    private readonly dependencies: PeerEntranceDependencies,
  ) {}

  /** @throws {ListenError} An address is taken. */
  async listen(urls: readonly string[]): Promise<void> {
    for (const url of urls) {
      const server = createServer(this.#handlerFor(url));
      this.#servers.push(server);
      await listenOn(server, url);
    }
  }

  close(): void {
    for (const server of this.#servers) server.close();
  }

  #handlerFor(url: string): (socket: Socket) => void {
    const { loopback, heardOf, revoked } = this.dependencies;
    const join = (socket: Socket): void =>
      joinBrokers(loopback.connect(this.options.brokerPort), socket.setNoDelay(), heardOf);
    const { tls } = this.options;
    if (tls === undefined || !isEncryptedUrl(url)) return join;
    const logger = this.dependencies.logger.child({ peerUrl: url });
    const termination = new TlsTermination(tls, {
      now: () => performance.now(),
      opened: join,
      logger,
      revoked,
    });
    return (socket) => termination.take(socket);
  }
}
