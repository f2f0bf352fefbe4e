import { createServer, type Server, type Socket } from "node:net";
import { listenOn } from "@quorate/http-server";
import { isEncryptedUrl } from "@quorate/options";
import type { Logger } from "@quorate/telemetry";
import { HANDSHAKE_TIMEOUT_MS, TlsTermination } from "@quorate/tls";
import { effectiveUrlMapper, type PeerOptions } from "./peer-options";
import { peerServerTls } from "./peer-tls";

/** A broker's first line has a few hundred bytes. */
const LINE_BYTES_MAX = 64 * 1024;

/**
 * Learns the cluster's name from the brokers that connect to this member, by listening at its peer URLs
 * before its own broker does. The other brokers keep dialing a member that has lost its data, and their
 * CONNECT line names their cluster. They need the same certificates as for any connection between members.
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
    const opened = (socket: Socket): void => this.#readClusterName(socket);
    for (const url of options.listenPeerUrls.map(effectiveUrlMapper(options, []))) {
      const tls = isEncryptedUrl(url) ? peerServerTls(options) : undefined;
      const termination = tls && new TlsTermination(tls, { now: () => performance.now(), opened, logger });
      const server = createServer((socket) => {
        this.#sockets.add(socket.once("close", () => this.#sockets.delete(socket)));
        if (termination) termination.accept(socket);
        else opened(socket);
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
    let text = "";
    socket.setTimeout(HANDSHAKE_TIMEOUT_MS, () => socket.destroy());
    socket.on("error", () => undefined); // the broker dials again
    socket.on("data", (chunk: Buffer) => {
      text += chunk.toString("latin1");
      if (!text.includes("\n") && text.length < LINE_BYTES_MAX) return;
      this.cluster = /^CONNECT .*"cluster":"([^"]+)"/.exec(text)?.[1] ?? this.cluster;
      socket.destroy();
    });
  }
}
