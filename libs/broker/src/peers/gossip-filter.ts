import { Transform, type TransformCallback } from "node:stream";

const LINE_FEED = 10;
/** The size limit of one protocol line. A real broker's lines are shorter. */
const LINE_BYTES_MAX = 1024 * 1024;
/**
 * Matches the protocol lines that are followed by a payload. The last argument of such a line is the
 * payload's size.
 */
const LINE_WITH_PAYLOAD = /^[RHL]MSG .* (\d+)\r?\n$/s;
const INFO_LINE = /^INFO (\{.*\})\s*$/s;

/**
 * Forwards what another broker sends, but drops its gossip about third brokers (INFO lines with another
 * `server_id`). The filter is used when this process relays all connections between brokers. After such
 * gossip, this member's broker would keep dialing the third broker directly, which can't succeed. So the
 * third broker's address is handed to the relay instead.
 */
export class GossipFilter extends Transform {
  /** The `server_id` of the broker at the other end, from its first INFO line. */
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

  /**
   * Forwards a chunk without its gossip lines.
   *
   * @throws {Error} The other side doesn't speak the NATS route protocol.
   */
  #forward(chunk: Buffer): void {
    const bytes = this.#partialLine === undefined ? chunk : Buffer.concat([this.#partialLine, chunk]);
    this.#partialLine = undefined;
    let firstUnforwardedOffset = 0;
    let offset = 0;
    while (offset < bytes.length) {
      if (this.#payloadBytesLeft > 0) {
        const skippedBytes = Math.min(this.#payloadBytesLeft, bytes.length - offset);
        this.#payloadBytesLeft -= skippedBytes;
        offset += skippedBytes;
        continue;
      }
      const lineEnd = bytes.indexOf(LINE_FEED, offset) + 1;
      if (lineEnd === 0) {
        this.#partialLine = bytes.subarray(offset);
        break;
      }
      const line = bytes.toString("latin1", offset, lineEnd);
      const [, payloadSize] = LINE_WITH_PAYLOAD.exec(line) ?? [];
      if (payloadSize !== undefined) this.#payloadBytesLeft = Number(payloadSize) + "\r\n".length;
      else if (this.#isGossip(line)) {
        if (offset > firstUnforwardedOffset) this.push(bytes.subarray(firstUnforwardedOffset, offset));
        firstUnforwardedOffset = lineEnd;
      }
      offset = lineEnd;
    }
    if (offset > firstUnforwardedOffset) this.push(bytes.subarray(firstUnforwardedOffset, offset));
    if ((this.#partialLine?.length ?? 0) > LINE_BYTES_MAX)
      throw new Error("the other side is no NATS broker");
  }

  #isGossip(line: string): boolean {
    const [, json] = INFO_LINE.exec(line) ?? [];
    if (json === undefined) return false;
    const { server_id: serverId, ip } = JSON.parse(json) as {
      readonly server_id?: unknown;
      readonly ip?: unknown;
    };
    this.#remoteServerId ??= serverId;
    if (serverId === this.#remoteServerId) return false;
    const [, address] = /^nats-route:\/\/([^/]+)\/$/.exec(String(ip)) ?? [];
    if (address !== undefined) this.onGossip(address);
    return true;
  }
}
