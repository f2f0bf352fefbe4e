import type { Socket } from "node:net";
import { TLSSocket } from "node:tls";
import { isEncryptedUrl } from "@quorate/options";
import { startTimer, type Timer } from "@quorate/base";
import type { TlsDialer } from "@quorate/tls";
import { dialPeer } from "./dial-peer";
import { encryptsPlainUrls, spokenUrls, type PeerOptions } from "./peer-options";
import { peerDialerOf } from "./peer-tls";

/** What a broker says first to whoever connects to its peer URL. */
export interface Greeting {
  /** It accepts only brokers with the same name of their cluster. */
  readonly cluster: string;
  readonly server: string;
  /** Each broker draws it at its start. */
  readonly id: string;
  /** The address is that for applications, and no peer URL. */
  readonly isForClients?: true;
}

/** A greeting has a few hundred bytes. */
const GREETING_BYTES_MAX = 64 * 1024;

/** Listens to the brokers of other members without joining them. Their certificates are checked as for any connection between members. */
export class Greetings {
  readonly #tls: TlsDialer | undefined;
  readonly #spoken: (url: string) => string;

  /** @param urls All that will be asked. @throws {TlsFilesError} */
  constructor(
    private readonly options: PeerOptions,
    urls: readonly string[],
    { isShortLived = false } = {},
  ) {
    this.#spoken = spokenUrls(options, urls);
    const isEncrypted = encryptsPlainUrls(options, urls) || urls.some(isEncryptedUrl);
    this.#tls = isEncrypted ? peerDialerOf(options, {}, { isShortLived }) : undefined;
  }

  /**
   * Resolves with an error if no broker greets there. etcd says nothing, so that takes `withinMs`.
   *
   * @param graceMs A process that has accepted the connection gets so much more time.
   */
  of(peerUrl: string, withinMs: number, graceMs = 0): Promise<Greeting | Error> {
    return new Promise((resolve) => {
      let isSecured = false;
      const socket = this.#dial(peerUrl, () => (isSecured = socket instanceof TLSSocket));
      let timer: Timer;
      const end = (found: Greeting | Error): void => {
        timer.cancel();
        socket.destroy();
        resolve(found);
      };
      const wait = (ms: number, next: () => void): void => {
        // If this process was held up, its timers run before it reads what has arrived meanwhile.
        timer = startTimer(ms, () => setImmediate(() => socket.destroyed || next()));
      };
      wait(withinMs, () => (socket.connecting ? end(timedOut()) : wait(graceMs, () => end(silent()))));
      let text = "";
      socket.on("error", end).once("close", () => end(closed(isSecured && text === "")));
      socket.on("data", (words: Buffer) => {
        text += words.toString("latin1");
        const isOther = !text.startsWith("INFO ".slice(0, text.length));
        if (isOther || text.includes("\n") || text.length > GREETING_BYTES_MAX) end(greetingIn(text));
      });
    });
  }

  /** Calls as a broker of `cluster`. The broker at `peerUrl` refuses any other cluster than its own, and notes who has called. */
  knock(peerUrl: string, cluster: string, withinMs: number): void {
    const socket = this.#dial(peerUrl, () => undefined);
    const timer = startTimer(withinMs, () => socket.destroy());
    socket.on("error", () => undefined).once("close", () => timer.cancel());
    socket.once("data", () => socket.write(`CONNECT ${JSON.stringify({ name: cluster, cluster })}\r\n`));
  }

  /** Tells a client URL from a broker that hangs: neither greets. */
  speaksHttp(url: string, withinMs: number): Promise<boolean> {
    return new Promise((resolve) => {
      const request = "GET /version HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
      const socket = this.#dial(url, () => socket.write(request));
      socket.setTimeout(withinMs, () => socket.destroy());
      socket.on("error", () => undefined).once("close", () => resolve(false));
      socket.once("data", (words: Buffer) => {
        resolve(words.toString("latin1").startsWith("HTTP/"));
        socket.destroy();
      });
    });
  }

  #dial(peerUrl: string, connected: () => void): Socket {
    return dialPeer(this.#spoken(peerUrl), { tls: this.#tls, own: this.options }, connected);
  }
}

/** A relay refuses a certificate in this way, because Node can't send an alert after the handshake. */
function closed(isAfterHandshake: boolean): Error {
  return isAfterHandshake
    ? Object.assign(new Error("it closed the connection after the TLS handshake"), { code: "turned-away" })
    : new Error("it closed the connection");
}

function silent(): Error {
  return Object.assign(new Error("it says nothing: it may be etcd, or expect TLS"), { code: "silent" });
}

function timedOut(): Error {
  return Object.assign(new Error("no answer in time"), { code: "ETIMEDOUT" });
}

function greetingIn(text: string): Greeting | Error {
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
