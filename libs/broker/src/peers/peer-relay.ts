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
  readonly loopback: LoopbackTls;
  /** Called with the address of each third broker that another broker gossips about. */
  readonly onGossip: (address: string) => void;
}

/** The timeout for connecting to another member. A broker gives up sooner, and tries again. */
const CONNECT_MS = 5000;

/**
 * Carries the connections between this member's broker and those of the other members, whoever opens them.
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
    const opened = (socket: Socket): void => {
      const broker = loopback.connect(brokerPort);
      // A dialing member takes a connection that closes without a byte for a refusal of its certificate. So
      // send some bytes if the broker doesn't listen yet. A member that exits can't do that, so the dialing
      // member tries twice before it believes in a refusal.
      broker.once("error", () => broker.bytesRead === 0 && socket.write("INFO "));
      this.#pipeBothWays(broker, socket.setNoDelay());
    };
    const termination =
      tls !== undefined && isEncryptedUrl(peerUrl)
        ? new TlsTermination(tls, {
            now: () => performance.now(),
            opened,
            logger: logger.child({ peerUrl }),
            revoked,
          })
        : undefined;
    const server = createServer((socket) => {
      if (!FILE_DESCRIPTORS.admit(socket, "member", 2)) socket.destroy();
      else if (termination) termination.accept(socket);
      else opened(socket);
    });
    this.#servers.push(server);
    await listenOn(server, peerUrl);
  }

  /**
   * Opens a loopback port whose connections are relayed to another member, and returns its URL for the broker
   * to dial.
   */
  async openTunnel(peerUrl: string, caller: PeerCaller): Promise<string> {
    // The broker tries every second, so a problem is logged only when it changes.
    let problem: string | undefined;
    const { server, port } = await this.dependencies.loopback.listen((broker) => {
      const socket = dialPeer(peerUrl, caller, () => {
        this.#pipeBothWays(broker, socket.setTimeout(0));
        // A member that refuses this one's certificate closes the connection after the handshake.
        socket.once("data", () => (problem = undefined));
      });
      socket.setNoDelay().setTimeout(CONNECT_MS, () => socket.destroy(new Error("no answer in time")));
      socket.on("error", (error) => {
        const reason = messageOf(error);
        if (reason !== problem)
          this.dependencies.logger.warn("cannot connect to a member", { subject: peerUrl, reason });
        problem = reason;
      });
      socket.once("close", () => broker.destroy());
      broker.once("close", () => socket.destroy());
      broker.on("error", () => undefined); // "close" follows
    });
    this.#servers.push(server);
    return `http://127.0.0.1:${port}`;
  }

  close(): void {
    for (const server of this.#servers) server.close();
  }

  /**
   * Passes on everything between this member's broker and another one. When one connection ends, so does the
   * other.
   */
  #pipeBothWays(localBroker: Socket, remoteBroker: Socket): void {
    const filter = new GossipFilter(this.dependencies.onGossip);
    localBroker.pipe(remoteBroker).pipe(filter).pipe(localBroker);
    const end = (): void => {
      localBroker.destroy();
      remoteBroker.destroy();
    };
    for (const stream of [localBroker, remoteBroker, filter]) stream.on("error", end).once("close", end);
  }
}
