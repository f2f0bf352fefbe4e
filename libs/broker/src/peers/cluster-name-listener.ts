import { createServer, type Server, type Socket } from "node:net";
import { listenOn } from "@quorate/http-server";
import { isEncryptedUrl } from "@quorate/options";
import type { Logger } from "@quorate/telemetry";
import { HANDSHAKE_TIMEOUT_MS, TlsTermination } from "@quorate/tls";
import { effectiveUrlMapper, type PeerOptions } from "./peer-options";
import { peerServerTls } from "./peer-tls";

/** The size limit for the CONNECT line of another broker. The line normally has a few hundred bytes. */
const CONNECT_LINE_BYTES_MAX = 64 * 1024;

/**
 * Learns the cluster's name from the brokers that connect to this member. It listens at the member's peer
 * URLs before the member's own broker starts. The other brokers keep dialing a member that has lost its data,
 * and their CONNECT line names their cluster. Their certificates are checked as for any connection between
 * members.
 */
export class ClusterNameListener implements Disposable {
  /** The cluster name that the last connecting broker has sent. */
  cluster: string | undefined;
  readonly #servers: Server[] = [];
  readonly #sockets = new Set<Socket>();

  /**
   * @throws {ListenError} An address is taken.
   * @throws {TlsFilesError}
   */
  async listen(options: PeerOptions, logger: Logger): Promise<void> {
    const onConnectionOpened = (socket: Socket): void => this.#readClusterName(socket);
    for (const url of options.listenPeerUrls.map(effectiveUrlMapper(options, []))) {
      const tls = isEncryptedUrl(url) ? peerServerTls(options) : undefined;
      const tlsTermination =
        tls && new TlsTermination(tls, { now: () => performance.now(), opened: onConnectionOpened, logger });
      const server = createServer((socket) => {
        this.#sockets.add(socket.once("close", () => this.#sockets.delete(socket)));
        if (tlsTermination) tlsTermination.accept(socket);
        else onConnectionOpened(socket);
      });
      this.#servers.push(server);
      await listenOn(server, url);
    }
  }

  [Symbol.dispose](): void {
    for (const server of this.#servers) server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  #readClusterName(socket: Socket): void {
    let receivedText = "";
    socket.setTimeout(HANDSHAKE_TIMEOUT_MS, () => socket.destroy());
    socket.on("error", () => undefined); // errors are ignored, because the other broker dials again
    socket.on("data", (chunk: Buffer) => {
      receivedText += chunk.toString("latin1");
      if (!receivedText.includes("\n") && receivedText.length < CONNECT_LINE_BYTES_MAX) return;
      this.cluster = /^CONNECT .*"cluster":"([^"]+)"/.exec(receivedText)?.[1] ?? this.cluster;
      socket.destroy();
    });
  }
}
