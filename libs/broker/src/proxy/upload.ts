import { compactLastChunk } from "@quorate/base";
import type { IncompleteRequest, IncompleteRequests, LargeRequest, LargeRequests } from "@quorate/memory";
import { hostOf, flowOfSender } from "@quorate/protocol";
import type { NatsPipe } from "./nats-pipe";

/**
 * Messages up to this size are read without waiting for a slot. A wait blocks the whole connection, with its
 * pings. The client library gives up a connection whose pings go unanswered for a second, so its messages of
 * up to 512 KiB must not wait.
 */
const UNTHROTTLED_BYTES_MAX = 1024 * 1024;

export interface UploadLimits {
  /** Set if the client shares the limits for incomplete requests. */
  readonly incomplete: IncompleteRequests | undefined;
  /** Limits how many large messages are read at once. Without it, no message waits. */
  readonly largeRequests?: LargeRequests | undefined;
}

export interface UploadDependencies extends UploadLimits {
  readonly pipe: Pick<NatsPipe, "hold" | "release">;
  /** Called if a message is rejected. The rest of it is discarded. */
  readonly onRefused: (why: "too-late" | "too-many") => void;
}

/**
 * Buffers the payloads that one client uploads, one after the other. The broker gets only complete messages,
 * because it has no memory limit for all clients together.
 */
export class Upload implements IncompleteRequest, LargeRequest {
  readonly host: string;
  /** Always true, because a message occupies a slot for large requests only while it is incomplete. */
  readonly isIncomplete = true;
  #chunks: Buffer[] = [];
  #bytes = 0;
  #isLarge = false;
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

  begin(bytes: number): void {
    const { largeRequests, pipe } = this.dependencies;
    this.#isRefused = false;
    if (largeRequests === undefined || bytes <= UNTHROTTLED_BYTES_MAX) return;
    this.#isWaiting = true;
    this.#isLarge = true;
    pipe.hold();
    largeRequests.enqueue(this, bytes, flowOfSender({ address: this.address }));
  }

  /**
   * Adds a chunk of the payload. Returns the complete payload after its last chunk, unless the message was
   * refused.
   */
  add(chunk: Buffer, isLast: boolean): Buffer | undefined {
    if (this.#isRefused) return undefined;
    if (isLast) {
      const payload = this.#bytes === 0 ? chunk : Buffer.concat([...this.#chunks, chunk]);
      this.close();
      return payload;
    }
    this.#chunks.push(chunk);
    compactLastChunk(this.#chunks);
    this.#bytes += chunk.length;
    this.dependencies.incomplete?.track(this, this.#bytes);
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
    if (this.#bytes > 0) {
      this.dependencies.incomplete?.release(this);
      this.#chunks = [];
      this.#bytes = 0;
    }
    if (!this.#isLarge) return;
    this.#isLarge = false;
    this.dependencies.largeRequests?.release(this);
  }
}
