import { compactLastChunk } from "@quorate/base";
import type { IncompleteRequest, IncompleteRequests, LargeRequest, LargeRequests } from "@quorate/memory";
import { hostOf, flowOfSender } from "@quorate/protocol";
import type { NatsPipe } from "./nats-pipe";

/**
 * Messages up to this size are read at once. A larger message must wait for a slot, because only a few are
 * read at a time. The wait blocks the whole connection, including its pings. Our client library drops a
 * connection whose pings go unanswered for a second. So this limit is above the size of the library's
 * messages, which is at most 512 KiB.
 */
const UNTHROTTLED_BYTES_MAX = 1024 * 1024;

export interface UploadLimits {
  /**
   * Tracks the partly received requests of all clients, to limit their memory and duration. `undefined` if no
   * such limits apply.
   */
  readonly incomplete: IncompleteRequests | undefined;
  /** Limits how many large messages are read at once. Without it, no message waits. */
  readonly largeRequests?: LargeRequests | undefined;
}

export interface UploadDependencies extends UploadLimits {
  /** The stream of the client's input. `hold` pauses it, and `release` resumes it. */
  readonly pipe: Pick<NatsPipe, "hold" | "release">;
  /** Called if a message is rejected. The rest of that message is discarded. */
  readonly onRefused: (why: "too-late" | "too-many") => void;
}

/**
 * Buffers the message payloads that one client uploads, one message at a time. Only complete messages are
 * passed to the broker, because the broker has no memory limit for all clients together.
 */
export class Upload implements IncompleteRequest, LargeRequest {
  /** The client's host: its address without the port. */
  readonly host: string;
  /**
   * Tells the limiter of large requests that this message is still arriving. Always true, because an upload
   * releases its slot as soon as the message is complete.
   */
  readonly isIncomplete = true;
  #chunks: Buffer[] = [];
  #bufferedBytes = 0;
  #usesLargeRequestSlot = false;
  #isWaitingForSlot = false;
  #isRefused = false;

  constructor(
    private readonly address: string,
    private readonly dependencies: UploadDependencies,
  ) {
    this.host = hostOf(address);
  }

  /** True while the client's input is paused, because its large message waits for a slot. */
  get isWaiting(): boolean {
    return this.#isWaitingForSlot;
  }

  begin(payloadBytes: number): void {
    const { largeRequests, pipe } = this.dependencies;
    this.#isRefused = false;
    if (largeRequests === undefined || payloadBytes <= UNTHROTTLED_BYTES_MAX) return;
    this.#isWaitingForSlot = true;
    this.#usesLargeRequestSlot = true;
    pipe.hold();
    largeRequests.enqueue(this, payloadBytes, flowOfSender({ address: this.address }));
  }

  /**
   * Adds a chunk of the payload. Returns the complete payload after its last chunk, unless the message was
   * refused.
   */
  add(chunk: Buffer, isLastChunk: boolean): Buffer | undefined {
    if (this.#isRefused) return undefined;
    if (isLastChunk) {
      const payload = this.#bufferedBytes === 0 ? chunk : Buffer.concat([...this.#chunks, chunk]);
      this.close();
      return payload;
    }
    this.#chunks.push(chunk);
    compactLastChunk(this.#chunks);
    this.#bufferedBytes += chunk.length;
    this.dependencies.incomplete?.track(this, this.#bufferedBytes);
    return undefined;
  }

  /** Resumes reading the client's input, if it was paused to wait for a slot for large requests. */
  admit(): void {
    if (!this.#isWaitingForSlot) return;
    this.#isWaitingForSlot = false;
    this.dependencies.pipe.release();
  }

  /** Rejects the current message, because it arrives too slowly or too many messages are incomplete. */
  giveUp(why: "too-late" | "too-many"): void {
    this.#isRefused = true;
    this.close();
    this.dependencies.onRefused(why);
    this.admit();
  }

  /** Frees the memory and the slot of the current message. */
  close(): void {
    if (this.#bufferedBytes > 0) {
      this.dependencies.incomplete?.release(this);
      this.#chunks = [];
      this.#bufferedBytes = 0;
    }
    if (!this.#usesLargeRequestSlot) return;
    this.#usesLargeRequestSlot = false;
    this.dependencies.largeRequests?.release(this);
  }
}
