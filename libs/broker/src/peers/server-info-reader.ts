import type { Socket } from "node:net";
import { TLSSocket } from "node:tls";
import { isEncryptedUrl } from "@quorate/options";
import { startTimer, type Timer } from "@quorate/base";
import type { TlsDialer } from "@quorate/tls";
import { dialPeer } from "./dial-peer";
import { encryptsPlainUrls, effectiveUrlMapper, type PeerOptions } from "./peer-options";
import { createPeerDialer } from "./peer-tls";

/** The INFO that a broker sends first to whoever connects to its peer URL. */
export interface NatsServerInfo {
  /** The name of the broker's cluster. It accepts only brokers with the same cluster name. */
  readonly cluster: string;
  /** The broker's `server_name`. */
  readonly server: string;
  /** A random id that the broker generates at its start. */
  readonly id: string;
  /** Set if the address is the broker's client port instead of a peer URL. */
  readonly isForClients?: true;
}

/** The size limit of an INFO line, which usually has a few hundred bytes. */
const INFO_BYTES_MAX = 64 * 1024;

/**
 * Reads the INFO of other members' brokers without joining their cluster. Their certificates are checked as
 * for any connection between members.
 */
export class ServerInfoReader {
  readonly #tls: TlsDialer | undefined;
  readonly #toEffectiveUrl: (url: string) => string;

  /**
   * @param urls All peer URLs that will be queried.
   * @throws {TlsFilesError}
   */
  constructor(
    private readonly options: PeerOptions,
    urls: readonly string[],
    { isShortLived = false } = {},
  ) {
    this.#toEffectiveUrl = effectiveUrlMapper(options, urls);
    const isEncrypted = encryptsPlainUrls(options, urls) || urls.some(isEncryptedUrl);
    this.#tls = isEncrypted ? createPeerDialer(options, {}, { isShortLived }) : undefined;
  }

  /**
   * Reads the INFO line of the broker at `peerUrl`. Resolves with an error if no INFO arrives. An etcd member
   * sends nothing, so that case takes the whole timeout.
   *
   * @param graceMs The extra time to wait if the other side has accepted the connection.
   */
  read(peerUrl: string, timeoutMs: number, graceMs = 0): Promise<NatsServerInfo | Error> {
    return new Promise((resolve) => {
      let hasCompletedTlsHandshake = false;
      const socket = this.#dial(peerUrl, () => (hasCompletedTlsHandshake = socket instanceof TLSSocket));
      let timer: Timer;
      const finish = (result: NatsServerInfo | Error): void => {
        timer.cancel();
        socket.destroy();
        resolve(result);
      };
      const startTimeout = (ms: number, onTimeout: () => void): void => {
        // After this process was paused, timers fire before the data that arrived meanwhile is read.
        // `setImmediate` lets that data be read first.
        timer = startTimer(ms, () => setImmediate(() => socket.destroyed || onTimeout()));
      };
      startTimeout(timeoutMs, () =>
        socket.connecting ? finish(timeoutError()) : startTimeout(graceMs, () => finish(noInfoError())),
      );
      let receivedText = "";
      socket
        .on("error", finish)
        .once("close", () => finish(closedError(hasCompletedTlsHandshake && receivedText === "")));
      socket.on("data", (chunk: Buffer) => {
        receivedText += chunk.toString("latin1");
        const isOtherProtocol = !receivedText.startsWith("INFO ".slice(0, receivedText.length));
        if (isOtherProtocol || receivedText.includes("\n") || receivedText.length > INFO_BYTES_MAX)
          finish(parseServerInfo(receivedText));
      });
    });
  }

  /**
   * Tells the broker at `peerUrl` a cluster name, by sending a route CONNECT with that name. The broker
   * refuses any cluster name other than its own, and records the name that it has refused.
   */
  announceCluster(peerUrl: string, cluster: string, timeoutMs: number): void {
    const socket = this.#dial(peerUrl, () => undefined);
    const timer = startTimer(timeoutMs, () => socket.destroy());
    socket.on("error", () => undefined).once("close", () => timer.cancel());
    socket.once("data", () => socket.write(`CONNECT ${JSON.stringify({ name: cluster, cluster })}\r\n`));
  }

  /**
   * True if `url` responds to HTTP. An HTTP port and a hung broker both send no INFO line, and this check
   * tells them apart.
   */
  speaksHttp(url: string, timeoutMs: number): Promise<boolean> {
    return new Promise((resolve) => {
      const request = "GET /version HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
      const socket = this.#dial(url, () => socket.write(request));
      socket.setTimeout(timeoutMs, () => socket.destroy());
      socket.on("error", () => undefined).once("close", () => resolve(false));
      socket.once("data", (chunk: Buffer) => {
        resolve(chunk.toString("latin1").startsWith("HTTP/"));
        socket.destroy();
      });
    });
  }

  #dial(peerUrl: string, onConnected: () => void): Socket {
    return dialPeer(this.#toEffectiveUrl(peerUrl), { tls: this.#tls, own: this.options }, onConnected);
  }
}

/**
 * Returns the error for a connection that the other side closed. A close right after the TLS handshake may
 * mean that the other member has refused this member's certificate. That member can't say so with a TLS
 * alert, because Node can't send one after the handshake.
 */
function closedError(isAfterHandshake: boolean): Error {
  return isAfterHandshake
    ? Object.assign(new Error("it closed the connection after the TLS handshake"), { code: "turned-away" })
    : new Error("it closed the connection");
}

function noInfoError(): Error {
  return Object.assign(new Error("it says nothing: it may be etcd, or expect TLS"), { code: "silent" });
}

function timeoutError(): Error {
  return Object.assign(new Error("no answer in time"), { code: "ETIMEDOUT" });
}

function parseServerInfo(text: string): NatsServerInfo | Error {
  try {
    const info = JSON.parse(/^INFO (.*)/.exec(text)?.[1] ?? "") as Readonly<
      Record<string, string | undefined>
    >;
    return {
      cluster: String(info["cluster"] ?? ""),
      server: String(info["server_name"] ?? ""),
      id: String(info["server_id"] ?? ""),
      ...("client_id" in info && { isForClients: true }),
    };
  } catch {
    return Object.assign(new Error("it is no NATS server"), { code: "no-broker" });
  }
}
