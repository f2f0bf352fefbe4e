import { crc32, type Clock, DeadlineTimer, type Instant } from "@quorate/base";
import { FRAGMENT_HEADER, type Fragment } from "./fragment";
import type { Headers, InboundMessage } from "../transport";

export interface ReassemblerOptions {
  /** Milliseconds without a new part after which an incomplete message is dropped. */
  readonly timeoutMs: number;
  /** Larger messages are refused. The sender knows this limit too. */
  readonly messageBytesMax: number;
  /** The limit for all incomplete messages together. The oldest ones are dropped to make room. */
  readonly bytesMax: number;
}

/** A message with missing parts. */
class Incomplete {
  deadline: Instant = Infinity;
  /** From the first part; the other parts don't contain these fields. */
  subject = "";
  reply: string | undefined = undefined;
  headers: Headers | undefined = undefined;
  readonly whole: Uint8Array;
  readonly #seen: Uint8Array;
  #missing: number;

  constructor(
    readonly key: string,
    readonly first: Fragment,
  ) {
    this.whole = new Uint8Array(first.bytes);
    this.#seen = new Uint8Array(first.total);
    this.#missing = first.total;
  }

  get complete(): boolean {
    return this.#missing === 0;
  }

  agrees(fragment: Fragment): boolean {
    const { total, bytes, crc32: checksum } = this.first;
    return fragment.total === total && fragment.bytes === bytes && fragment.crc32 === checksum;
  }

  /**
   * Parts may arrive in any order and more than once. All but the last have the same size, so the last one's position
   * follows from the total size.
   */
  add({ part, total, bytes }: Fragment, payload: Uint8Array): void {
    if (this.#seen[part] === 1) return;
    const offset = part === total - 1 ? bytes - payload.length : part * payload.length;
    if (offset < 0 || offset + payload.length > bytes) return;
    this.whole.set(payload, offset);
    this.#seen[part] = 1;
    this.#missing -= 1;
  }
}

/**
 * Joins the parts of fragmented messages. Messages that are incomplete, damaged or late are dropped silently, like
 * messages that a broker loses.
 */
export class Reassembler {
  /** Ordered by the arrival of the first part. */
  readonly #incomplete = new Map<string, Incomplete>();
  readonly #deadlines: DeadlineTimer;
  #bytes = 0;
  #dropped = 0;

  constructor(
    private readonly options: ReassemblerOptions,
    private readonly dependencies: { readonly clock: Clock },
  ) {
    this.#deadlines = new DeadlineTimer(dependencies.clock, () => this.#dropExpired());
  }

  /** The memory used by incomplete messages. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The number of messages dropped since the start: late, too large, damaged, or replaced by others. */
  get dropped(): number {
    return this.#dropped;
  }

  /**
   * Adds a copy of one part.
   *
   * @param scope Separates receivers that get the same parts, such as two subscriptions of one client.
   * @returns The whole message if this was its last missing part. Its payload has its own memory.
   */
  add(scope: string, fragment: Fragment, message: InboundMessage): InboundMessage | undefined {
    const incomplete = this.#find(`${scope} ${fragment.id}`, fragment);
    if (incomplete === undefined) return undefined;
    if (fragment.part === 0) {
      incomplete.subject = message.subject;
      incomplete.reply = message.reply;
      incomplete.headers = withoutFragment(message.headers);
    }
    incomplete.add(fragment, message.payload);
    if (!incomplete.complete) {
      // Each part restarts the timeout, because a large message may take long on a slow connection.
      incomplete.deadline = this.dependencies.clock.now() + this.options.timeoutMs;
      this.#deadlines.setBy(incomplete.deadline);
      return undefined;
    }
    this.#remove(incomplete);
    if (crc32(incomplete.whole) !== fragment.crc32) {
      this.#dropped += 1;
      return undefined;
    }
    const { subject, reply, headers, whole } = incomplete;
    return { subject, reply, headers, payload: whole, isLasting: true };
  }

  close(): void {
    this.#incomplete.clear();
    this.#bytes = 0;
    this.#deadlines.cancel();
  }

  #find(key: string, fragment: Fragment): Incomplete | undefined {
    const known = this.#incomplete.get(key);
    if (known !== undefined) return known.agrees(fragment) ? known : undefined;
    if (fragment.bytes > this.options.messageBytesMax) {
      this.#dropped += 1;
      return undefined;
    }
    for (const oldest of this.#incomplete.values()) {
      if (this.#bytes + fragment.bytes <= this.options.bytesMax) break;
      this.#giveUp(oldest);
    }
    const incomplete = new Incomplete(key, fragment);
    this.#incomplete.set(key, incomplete);
    this.#bytes += fragment.bytes;
    return incomplete;
  }

  #dropExpired(): void {
    const now = this.dependencies.clock.now();
    let next = Infinity;
    for (const incomplete of this.#incomplete.values()) {
      if (incomplete.deadline <= now) this.#giveUp(incomplete);
      else next = Math.min(next, incomplete.deadline);
    }
    // The spacing limits the searches during a flood of incomplete messages.
    this.#deadlines.setBy(next, this.options.timeoutMs / 32);
  }

  #giveUp(incomplete: Incomplete): void {
    this.#remove(incomplete);
    this.#dropped += 1;
  }

  #remove(incomplete: Incomplete): void {
    if (!this.#incomplete.delete(incomplete.key)) return;
    this.#bytes -= incomplete.first.bytes;
  }
}

export function withoutFragment(headers: Headers | undefined): Headers | undefined {
  if (headers === undefined) return undefined;
  const { [FRAGMENT_HEADER]: _fragment, ...rest } = headers;
  return Object.keys(rest).length === 0 ? undefined : rest;
}
