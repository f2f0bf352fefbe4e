import type { Socket } from "node:net";
import type { Headers } from "../transport";
import type { LinkReceiver } from "../broker-link";
import type { PeerChannel } from "../direct/peer-channels";
import { FrameError, FrameReader } from "./frame-reader";
import { FrameWriter } from "./frame-writer";

/**
 * If the socket has buffered more unsent bytes than this, further messages go through the broker instead of
 * this direct connection.
 */
const UNSENT_BYTES_MAX = 32 * 1024 * 1024;

/** A {@link PeerChannel} over a TCP connection whose peer has been authenticated. */
export class TcpChannel implements PeerChannel {
  readonly #writer: FrameWriter;

  constructor(private readonly socket: Socket) {
    socket.setNoDelay();
    this.#writer = new FrameWriter(socket);
  }

  get isFull(): boolean {
    return this.socket.writableLength > UNSENT_BYTES_MAX;
  }

  attach(receive: LinkReceiver, onEnded: () => void): void {
    const { socket } = this;
    const reader = new FrameReader(receive);
    socket.on("data", (bytes: Buffer) => {
      try {
        reader.read(bytes);
      } catch (error) {
        // An exception thrown by a message receiver crashes the process, just as it does for a message from
        // the broker.
        if (!(error instanceof FrameError)) throw error;
        socket.destroy();
      }
    });
    socket.once("close", onEnded);
    if (socket.destroyed) process.nextTick(onEnded);
  }

  send(subject: string, payload: Uint8Array, reply: string | undefined, headers: Headers | undefined): void {
    this.#writer.write(subject, payload, reply, headers);
  }

  close(): void {
    this.socket.destroySoon();
  }
}
