import { Transform, type TransformCallback } from "node:stream";

const LINE_FEED = 10;
/** A broker sends less than this in one line. */
const LINE_BYTES_MAX = 1024 * 1024;
/** Matches the operations that are followed by a payload. The last argument of their line is its size. */
const WITH_PAYLOAD = /^[RHL]MSG .* (\d+)\r?\n$/s;
const INFO = /^INFO (\{.*\})\s*$/s;

/**
 * Forwards what another broker sends, except for its gossip about third brokers (INFO with another
 * `server_id`). After such gossip, a broker keeps dialing the third one directly. Behind a relay that can't
 * succeed, so the relay gets the address instead.
 */
export class GossipFilter extends Transform {
  #remoteServerId: unknown;
  /** The beginning of a line whose end hasn't arrived. */
  #partialLine: Buffer | undefined;
  #payloadBytesLeft = 0;

  /** @param onGossip Gets the address of a third broker: `HOST:PORT`. */
  constructor(private readonly onGossip: (address: string) => void) {
    super();
  }

  override _transform(chunk: Buffer, _encoding: BufferEncoding, done: TransformCallback): void {
    try {
      this.#forward(chunk);
      done();
    } catch (error) {
      done(error as Error);
    }
  }

  /** @throws {Error} The other side doesn't speak as a NATS broker. */
  #forward(chunk: Buffer): void {
    const bytes = this.#partialLine === undefined ? chunk : Buffer.concat([this.#partialLine, chunk]);
    this.#partialLine = undefined;
    let forwardFrom = 0;
    let offset = 0;
    while (offset < bytes.length) {
      if (this.#payloadBytesLeft > 0) {
        const skippedBytes = Math.min(this.#payloadBytesLeft, bytes.length - offset);
        this.#payloadBytesLeft -= skippedBytes;
        offset += skippedBytes;
        continue;
      }
      const end = bytes.indexOf(LINE_FEED, offset) + 1;
      if (end === 0) {
        this.#partialLine = bytes.subarray(offset);
        break;
      }
      const line = bytes.toString("latin1", offset, end);
      const [, size] = WITH_PAYLOAD.exec(line) ?? [];
      if (size !== undefined) this.#payloadBytesLeft = Number(size) + "\r\n".length;
      else if (this.#isGossip(line)) {
        if (offset > forwardFrom) this.push(bytes.subarray(forwardFrom, offset));
        forwardFrom = end;
      }
      offset = end;
    }
    if (offset > forwardFrom) this.push(bytes.subarray(forwardFrom, offset));
    if ((this.#partialLine?.length ?? 0) > LINE_BYTES_MAX)
      throw new Error("the other side is no NATS broker");
  }

  #isGossip(line: string): boolean {
    const [, json] = INFO.exec(line) ?? [];
    if (json === undefined) return false;
    const { server_id: server, ip } = JSON.parse(json) as {
      readonly server_id?: unknown;
      readonly ip?: unknown;
    };
    this.#remoteServerId ??= server;
    if (server === this.#remoteServerId) return false;
    const [, address] = /^nats-route:\/\/([^/]+)\/$/.exec(String(ip)) ?? [];
    if (address !== undefined) this.onGossip(address);
    return true;
  }
}
