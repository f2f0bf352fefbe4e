import { compactLastChunk } from "@quorate/base";
import type { IncompleteRequest, IncompleteRequests, LargeRequest, LargeRequests } from "@quorate/memory";
import { hostOf, flowOfSender } from "@quorate/protocol";
import type { NatsPipe } from "./nats-pipe";

/**
 * Messages up to this size are read at once, without waiting for one of the limited slots for large requests.
 * Waiting blocks the whole connection, including its pings. The client library drops a connection whose pings
 * go unanswered for a second, so the library's messages, which have up to 512 KiB, must never wait.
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
  readonly pipe: Pick<NatsPipe, "hold" | "release">;
  /** Called if a message is rejected. The rest of that message is discarded. */
  readonly onRefused: (why: "too-late" | "too-many") => void;
}

/**
 * Buffers the message payloads that one client uploads, one message at a time. Only complete messages are
 * passed to the broker, because the broker has no memory limit for all clients together.
 */
export class Upload implements IncompleteRequest, LargeRequest {
  readonly host: string;
  /** Always true, because a message occupies a slot for large requests only while it is incomplete. */
  readonly isIncomplete = true;
  #chunks: Buffer[] = [];
  #bufferedBytes = 0;
  #usesLargeRequestSlot = false;
  #isWaiting = false;
  #isRefused = false;

  constructor(
    private readonly address: string,
    private readonly dependencies: UploadDependencies,
  ) {
    this.host = hostOf(address);
  }

  /** True while the client's input is paused, because its large message waits for a slot. */
  get isWaiting(): boolean {
    return this.#isWaiting;
  }

  begin(payloadBytes: number): void {
    const { largeRequests, pipe } = this.dependencies;
    this.#isRefused = false;
    if (largeRequests === undefined || payloadBytes <= UNTHROTTLED_BYTES_MAX) return;
    this.#isWaiting = true;
    this.#usesLargeRequestSlot = true;
    pipe.hold();
    largeRequests.enqueue(this, payloadBytes, flowOfSender({ address: this.address }));
  }

  /**
   * Adds a chunk of the payload. Returns the complete payload after its last chunk, unless the message was
   * refused.
   */
  add(chunk: Buffer, isLast: boolean): Buffer | undefined {
    if (this.#isRefused) return undefined;
    if (isLast) {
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

  admit(): void {
    if (!this.#isWaiting) return;
    this.#isWaiting = false;
    this.dependencies.pipe.release();
  }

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
