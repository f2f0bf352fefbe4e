import { compactLast } from "@quorate/base";
import type { IncompleteRequest, IncompleteRequests, LargeRequest, LargeRequests } from "@quorate/memory";
import { hostOf, shareOfSender } from "@quorate/protocol";
import type { NatsPipe } from "./nats-pipe";

/**
 * A wait holds up the whole connection, with its pings. The client library gives up a connection whose pings go unanswered for a second, so
 * its messages of up to 512 KiB must not wait.
 */
const AT_ONCE_BYTES_MAX = 1024 * 1024;

export interface UploadLimits {
  /** Set if the client shares the limits for incomplete requests. */
  readonly incomplete: IncompleteRequests | undefined;
  /** Set if large messages must wait for their turn. */
  readonly turns?: LargeRequests | undefined;
}

export interface UploadDependencies extends UploadLimits {
  readonly pipe: Pick<NatsPipe, "hold" | "release">;
  /** Called if a message is given up. Its rest is discarded. */
  readonly refused: (why: "too-late" | "too-many") => void;
}

/** Collects the payloads of one client, one after the other. The broker gets none in part, because it has no limit for all clients together. */
export class Upload implements IncompleteRequest, LargeRequest {
  readonly host: string;
  /** Only a message that is incomplete has a turn. */
  readonly isIncomplete = true;
  #pieces: Buffer[] = [];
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

  /** True while the client isn't read, because it is not its turn. */
  get isWaiting(): boolean {
    return this.#isWaiting;
  }

  begin(bytes: number): void {
    const { turns, pipe } = this.dependencies;
    this.#isRefused = false;
    if (turns === undefined || bytes <= AT_ONCE_BYTES_MAX) return;
    this.#isLarge = this.#isWaiting = true;
    pipe.hold();
    turns.enter(this, bytes, shareOfSender({ address: this.address }));
  }

  /** @returns The whole payload after its last piece, unless it was refused. */
  add(piece: Buffer, isLast: boolean): Buffer | undefined {
    if (this.#isRefused) return undefined;
    if (isLast) {
      const whole = this.#bytes === 0 ? piece : Buffer.concat([...this.#pieces, piece]);
      this.close();
      return whole;
    }
    this.#pieces.push(piece);
    compactLast(this.#pieces);
    this.#bytes += piece.length;
    this.dependencies.incomplete?.hold(this, this.#bytes);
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
    this.dependencies.refused(why);
    this.admit();
  }

  /** Frees the memory and the turn of the current message. */
  close(): void {
    if (this.#bytes > 0) {
      this.dependencies.incomplete?.release(this);
      this.#pieces = [];
      this.#bytes = 0;
    }
    if (!this.#isLarge) return;
    this.#isLarge = false;
    this.dependencies.turns?.leave(this);
  }
}
