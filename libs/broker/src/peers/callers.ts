import { createServer, type Server, type Socket } from "node:net";
import { listenOn } from "@quorate/http-server";
import { isEncryptedUrl } from "@quorate/options";
import type { Logger } from "@quorate/telemetry";
import { HANDSHAKE_MS, TlsTermination } from "@quorate/tls";
import { spokenUrls, type PeerOptions } from "./peer-options";
import { peerTlsOf } from "./peer-tls";

/** A broker's first line has a few hundred bytes. */
const LINE_BYTES_MAX = 64 * 1024;

/**
 * Listens at a member's peer URLs before its broker does. The other brokers keep calling a member that has lost its data, and their first
 * line names their cluster. They need the same certificates as for any connection between members.
 */
export class Callers implements Disposable {
  /** The name that the last caller gave. */
  cluster: string | undefined;
  readonly #servers: Server[] = [];
  readonly #sockets = new Set<Socket>();

  /** @throws {ListenError} An address is taken. @throws {TlsFilesError} */
  async listen(options: PeerOptions, logger: Logger): Promise<void> {
    const opened = (socket: Socket): void => this.#hear(socket);
    for (const url of options.listenPeerUrls.map(spokenUrls(options, []))) {
      const tls = isEncryptedUrl(url) ? peerTlsOf(options) : undefined;
      const termination = tls && new TlsTermination(tls, { now: () => performance.now(), opened, logger });
      const server = createServer((socket) => {
        this.#sockets.add(socket.once("close", () => this.#sockets.delete(socket)));
        if (termination) termination.take(socket);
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

  #hear(socket: Socket): void {
    let text = "";
    socket.setTimeout(HANDSHAKE_MS, () => socket.destroy());
    socket.on("error", () => undefined); // the broker calls again
    socket.on("data", (words: Buffer) => {
      text += words.toString("latin1");
      if (!text.includes("\n") && text.length < LINE_BYTES_MAX) return;
      this.cluster = /^CONNECT .*"cluster":"([^"]+)"/.exec(text)?.[1] ?? this.cluster;
      socket.destroy();
    });
  }
}
