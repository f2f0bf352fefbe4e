import { Transform, type TransformCallback } from "node:stream";

const LINE_FEED = 10;
/** A broker sends less than this in one line. */
const LINE_BYTES_MAX = 1024 * 1024;
/** Operations that a payload follows. The last word of their line is its size. */
const WITH_PAYLOAD = /^[RHL]MSG .* (\d+)\r?\n$/s;
const INFO = /^INFO (\{.*\})\s*$/s;

/**
 * Passes on what another broker sends, except for its news about third brokers (INFO with another `server_id`). On such news a broker
 * connects to the third one directly, again and again. Behind a relay that can't succeed, so the relay gets the news.
 */
export class GossipFilter extends Transform {
  #server: unknown;
  /** The beginning of a line. */
  #begun: Buffer | undefined;
  #payloadBytesLeft = 0;

  /** @param heardOf Gets the address of a third broker: `HOST:PORT`. */
  constructor(private readonly heardOf: (address: string) => void) {
    super();
  }

  override _transform(chunk: Buffer, _encoding: BufferEncoding, done: TransformCallback): void {
    try {
      this.#pass(chunk);
      done();
    } catch (error) {
      done(error as Error);
    }
  }

  /** @throws {Error} The other side doesn't speak as a NATS broker. */
  #pass(chunk: Buffer): void {
    const bytes = this.#begun === undefined ? chunk : Buffer.concat([this.#begun, chunk]);
    this.#begun = undefined;
    let sent = 0;
    let at = 0;
    while (at < bytes.length) {
      if (this.#payloadBytesLeft > 0) {
        const taken = Math.min(this.#payloadBytesLeft, bytes.length - at);
        this.#payloadBytesLeft -= taken;
        at += taken;
        continue;
      }
      const end = bytes.indexOf(LINE_FEED, at) + 1;
      if (end === 0) {
        this.#begun = bytes.subarray(at);
        break;
      }
      const line = bytes.toString("latin1", at, end);
      const [, size] = WITH_PAYLOAD.exec(line) ?? [];
      if (size !== undefined) this.#payloadBytesLeft = Number(size) + "\r\n".length;
      else if (this.#isGossip(line)) {
        if (at > sent) this.push(bytes.subarray(sent, at));
        sent = end;
      }
      at = end;
    }
    if (at > sent) this.push(bytes.subarray(sent, at));
    if ((this.#begun?.length ?? 0) > LINE_BYTES_MAX) throw new Error("the other side is no NATS broker");
  }

  #isGossip(line: string): boolean {
    const [, json] = INFO.exec(line) ?? [];
    if (json === undefined) return false;
    const { server_id: server, ip } = JSON.parse(json) as {
      readonly server_id?: unknown;
      readonly ip?: unknown;
    };
    this.#server ??= server;
    if (server === this.#server) return false;
    const [, address] = /^nats-route:\/\/([^/]+)\/$/.exec(String(ip)) ?? [];
    if (address !== undefined) this.heardOf(address);
    return true;
  }
}
