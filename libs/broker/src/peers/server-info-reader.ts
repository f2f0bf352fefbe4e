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
  readonly server: string;
  /** A random id that the broker generates at its start. */
  readonly id: string;
  /** Set if the address is the broker's port for applications, and not a peer URL. */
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
   * Reads the INFO of the broker at `peerUrl`. Resolves with an error if none arrives. etcd sends nothing, so
   * that takes `withinMs`.
   *
   * @param graceMs The extra time for a process that has accepted the connection.
   */
  read(peerUrl: string, withinMs: number, graceMs = 0): Promise<NatsServerInfo | Error> {
    return new Promise((resolve) => {
      let isSecured = false;
      const socket = this.#dial(peerUrl, () => (isSecured = socket instanceof TLSSocket));
      let timer: Timer;
      const end = (result: NatsServerInfo | Error): void => {
        timer.cancel();
        socket.destroy();
        resolve(result);
      };
      const wait = (ms: number, next: () => void): void => {
        // If this process was paused, its timers run before it reads what has arrived meanwhile.
        timer = startTimer(ms, () => setImmediate(() => socket.destroyed || next()));
      };
      wait(withinMs, () =>
        socket.connecting ? end(timeoutError()) : wait(graceMs, () => end(noInfoError())),
      );
      let text = "";
      socket.on("error", end).once("close", () => end(closedError(isSecured && text === "")));
      socket.on("data", (chunk: Buffer) => {
        text += chunk.toString("latin1");
        const isOtherProtocol = !text.startsWith("INFO ".slice(0, text.length));
        if (isOtherProtocol || text.includes("\n") || text.length > INFO_BYTES_MAX)
          end(parseServerInfo(text));
      });
    });
  }

  /**
   * Sends a CONNECT as a broker of `cluster`. The broker at `peerUrl` refuses any other cluster than its own,
   * and records the name that it has refused.
   */
  announceCluster(peerUrl: string, cluster: string, withinMs: number): void {
    const socket = this.#dial(peerUrl, () => undefined);
    const timer = startTimer(withinMs, () => socket.destroy());
    socket.on("error", () => undefined).once("close", () => timer.cancel());
    socket.once("data", () => socket.write(`CONNECT ${JSON.stringify({ name: cluster, cluster })}\r\n`));
  }

  /**
   * True if `url` responds to HTTP. This distinguishes a client URL from a broker that hangs, because neither
   * sends an INFO.
   */
  speaksHttp(url: string, withinMs: number): Promise<boolean> {
    return new Promise((resolve) => {
      const request = "GET /version HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
      const socket = this.#dial(url, () => socket.write(request));
      socket.setTimeout(withinMs, () => socket.destroy());
      socket.on("error", () => undefined).once("close", () => resolve(false));
      socket.once("data", (chunk: Buffer) => {
        resolve(chunk.toString("latin1").startsWith("HTTP/"));
        socket.destroy();
      });
    });
  }

  #dial(peerUrl: string, connected: () => void): Socket {
    return dialPeer(this.#toEffectiveUrl(peerUrl), { tls: this.#tls, own: this.options }, connected);
  }
}

/**
 * Returns the error for a closed connection. A relay refuses a certificate by closing, because Node can't
 * send an alert after the handshake.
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
