import { createServer, type Server, type Socket } from "node:net";
import { messageOf } from "@quorate/base";
import { listenOn } from "@quorate/http-server";
import { isEncryptedUrl } from "@quorate/options";
import { FILE_DESCRIPTORS } from "@quorate/telemetry";
import { TlsTermination, type TlsOptions } from "@quorate/tls";
import type { RoutesDependencies } from "./broker-routes";
import { dialPeer, type PeerCaller } from "./dial-peer";
import { GossipFilter } from "./gossip-filter";
import type { LoopbackTls } from "./loopback-tls";

export interface PeerRelayDependencies extends RoutesDependencies {
  /** Secures the loopback connections between this relay and the member's own broker. */
  readonly loopback: LoopbackTls;
  /** Called with the address of each third broker that another broker gossips about. */
  readonly onGossip: (address: string) => void;
}

/**
 * The timeout for connecting to another member. The local broker has a shorter timeout, after which it dials
 * again.
 */
const CONNECT_TIMEOUT_MS = 5000;

/**
 * Relays the route connections between this member's broker and the other members' brokers, both incoming and
 * outgoing.
 */
export class PeerRelay {
  readonly #servers: Server[] = [];

  constructor(private readonly dependencies: PeerRelayDependencies) {}

  /**
   * Accepts other brokers at a peer URL of this member.
   *
   * @param brokerPort The broker's port for other brokers, on the loopback address.
   * @param tls For `https://` and `unixs://` URLs.
   * @throws {ListenError} The address is taken.
   */
  async accept(peerUrl: string, brokerPort: number, tls: TlsOptions | undefined): Promise<void> {
    const { loopback, logger, revoked } = this.dependencies;
    const onConnectionOpened = (socket: Socket): void => {
      const brokerSocket = loopback.connect(brokerPort);
      // If the local broker doesn't listen yet, send the dialing member a few bytes before the connection
      // closes. That member takes a connection that closes without any data for a refusal of its certificate.
      // A member that is exiting can't send these bytes, so the dialing member tries twice before it
      // concludes that it was refused.
      brokerSocket.once("error", () => brokerSocket.bytesRead === 0 && socket.write("INFO "));
      this.#pipeBothWays(brokerSocket, socket.setNoDelay());
    };
    const tlsTermination =
      tls !== undefined && isEncryptedUrl(peerUrl)
        ? new TlsTermination(tls, {
            now: () => performance.now(),
            opened: onConnectionOpened,
            logger: logger.child({ peerUrl }),
            revoked,
          })
        : undefined;
    const server = createServer((socket) => {
      if (!FILE_DESCRIPTORS.admit(socket, "member", 2)) socket.destroy();
      else if (tlsTermination) tlsTermination.accept(socket);
      else onConnectionOpened(socket);
    });
    this.#servers.push(server);
    await listenOn(server, peerUrl);
  }

  /**
   * Opens a loopback port whose connections are relayed to another member, and returns its URL for the broker
   * to dial.
   */
  async openTunnel(peerUrl: string, dialSettings: PeerCaller): Promise<string> {
    // The broker redials every second, so a connection error is logged only if it differs from the last
    // error.
    let lastLoggedError: string | undefined;
    const { server, port } = await this.dependencies.loopback.listen((brokerSocket) => {
      const socket = dialPeer(peerUrl, dialSettings, () => {
        this.#pipeBothWays(brokerSocket, socket.setTimeout(0));
        // Only received data proves that the connection works. A member that refuses this member's
        // certificate closes the connection after the handshake.
        socket.once("data", () => (lastLoggedError = undefined));
      });
      socket
        .setNoDelay()
        .setTimeout(CONNECT_TIMEOUT_MS, () => socket.destroy(new Error("no answer in time")));
      socket.on("error", (error) => {
        const reason = messageOf(error);
        if (reason !== lastLoggedError)
          this.dependencies.logger.warn("cannot connect to a member", { subject: peerUrl, reason });
        lastLoggedError = reason;
      });
      socket.once("close", () => brokerSocket.destroy());
      brokerSocket.once("close", () => socket.destroy());
      brokerSocket.on("error", () => undefined); // "close" follows
    });
    this.#servers.push(server);
    return `http://127.0.0.1:${port}`;
  }

  close(): void {
    for (const server of this.#servers) server.close();
  }

  /**
   * Pipes data in both directions between this member's broker and a remote broker. When one connection ends,
   * the other is closed too.
   */
  #pipeBothWays(localBroker: Socket, remoteBroker: Socket): void {
    const filter = new GossipFilter(this.dependencies.onGossip);
    localBroker.pipe(remoteBroker).pipe(filter).pipe(localBroker);
    const closeBoth = (): void => {
      localBroker.destroy();
      remoteBroker.destroy();
    };
    for (const stream of [localBroker, remoteBroker, filter])
      stream.on("error", closeBoth).once("close", closeBoth);
  }
}
