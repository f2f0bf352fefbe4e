import type { Server } from "node:net";
import type { TLSSocket } from "node:tls";
import type { TlsDialer } from "@quorate/tls";
import { dialPeer } from "./dial-peer";
import { joinBrokers } from "./join-brokers";
import type { LoopbackTls } from "./loopback-tls";
import type { Notices } from "./notices";

export interface PeerExitsDependencies {
  readonly tls: TlsDialer | undefined;
  readonly loopback: LoopbackTls;
  /** Gets the addresses of brokers that another one tells about. */
  readonly heardOf: (address: string) => void;
  readonly notices: Notices;
}

/** A broker gives up sooner, and tries again. */
const CONNECT_MS = 5000;

/** Gives this member's broker an address on this machine for each other member, and connects it from there. */
export class PeerExits {
  readonly #servers: Server[] = [];

  constructor(private readonly dependencies: PeerExitsDependencies) {}

  /** @returns The address for the broker. */
  async open(peerUrl: string): Promise<string> {
    const { server, port } = await this.dependencies.loopback.listen((broker) =>
      this.#connect(broker, peerUrl),
    );
    this.#servers.push(server);
    return `http://127.0.0.1:${port}`;
  }

  close(): void {
    for (const server of this.#servers) server.close();
  }

  #connect(broker: TLSSocket, peerUrl: string): void {
    const { notices } = this.dependencies;
    const socket = dialPeer(peerUrl, this.dependencies.tls, () => {
      joinBrokers(broker, socket.setTimeout(0), this.dependencies.heardOf);
      // A member that refuses this one's certificate closes the connection after the handshake.
      socket.once("data", () => notices.ended(peerUrl));
    });
    socket.setNoDelay().setTimeout(CONNECT_MS, () => socket.destroy(new Error("no answer in time")));
    socket.on("error", (error) => notices.warn("cannot connect to a member", peerUrl, error));
    socket.once("close", () => broker.destroy());
    broker.once("close", () => socket.destroy());
    broker.on("error", () => undefined); // "close" follows
  }
}
