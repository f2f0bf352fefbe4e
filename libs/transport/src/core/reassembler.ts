import { crc32, type Clock, DeadlineTimer, type Instant } from "@quorate/base";
import { encodedHeaderSize } from "../headers";
import { FRAGMENT_HEADER, fragmentSenderId, type Fragment } from "./fragment";
import type { Headers, InboundMessage } from "../transport";

export interface ReassemblerOptions {
  /** Milliseconds without a new part after which an incomplete message is dropped. */
  readonly timeoutMs: number;
  /** Larger messages are refused. The sender knows this limit too. */
  readonly messageBytesMax: number;
  /**
   * The memory limit for all incomplete messages together. Above it, the sender that uses the most memory
   * loses its oldest message.
   */
  readonly bytesMax: number;
}

/** A request of which only some parts have arrived. */
export interface PartialRequest {
  /** The id of the request's sender. */
  readonly host: string;
  /** Drops the parts, and refuses the request. */
  giveUp(): void;
}

/** The memory budget that fragmented requests share with the other incomplete requests of a process. */
export interface RequestMemoryBudget {
  /**
   * Counts `addedBytes` that have just arrived, which makes `bytes` in all. It may give up this request, or
   * others.
   */
  hold(request: PartialRequest, bytes: number, addedBytes: number): void;
  release(request: PartialRequest): void;
}

export interface ReassemblerDependencies {
  readonly clock: Clock;
  /** Sends an error response for a request that is dropped for lack of memory. */
  readonly refuse?: (reply: string) => void;
}

/** The estimated memory of the objects that track one message. */
const OVERHEAD_BYTES = 1024;

interface Sender {
  /** The sender's incomplete messages, ordered by the arrival of their first part. */
  readonly incomplete: Set<IncompleteMessage>;
  bytes: number;
}

/** A message with missing parts. */
class IncompleteMessage implements PartialRequest {
  readonly host: string;
  /** The memory that the message really uses. The rest of `payload` takes no memory until it is written. */
  arrivedBytes = OVERHEAD_BYTES;
  deadline: Instant = Infinity;
  /** From the first part; the other parts don't contain these fields. */
  subject = "";
  reply: string | undefined = undefined;
  headers: Headers | undefined = undefined;
  readonly payload: Uint8Array;
  readonly #hasPart: Uint8Array;
  #missingParts: number;

  constructor(
    readonly key: string,
    readonly first: Fragment,
    readonly budget: RequestMemoryBudget | undefined,
    readonly giveUp: () => void,
  ) {
    this.host = fragmentSenderId(first);
    this.payload = new Uint8Array(first.bytes);
    this.#hasPart = new Uint8Array(first.total);
    this.#missingParts = first.total;
  }

  get complete(): boolean {
    return this.#missingParts === 0;
  }

  matches(fragment: Fragment): boolean {
    const { total, bytes, crc32: checksum } = this.first;
    return fragment.total === total && fragment.bytes === bytes && fragment.crc32 === checksum;
  }

  /**
   * Parts may arrive in any order and more than once. All but the last have the same size, so the last one's
   * position follows from the total size.
   */
  add({ part, total, bytes }: Fragment, payload: Uint8Array): void {
    if (this.#hasPart[part] === 1) return;
    const offset = part === total - 1 ? bytes - payload.length : part * payload.length;
    if (offset < 0 || offset + payload.length > bytes) return;
    this.payload.set(payload, offset);
    this.#hasPart[part] = 1;
    this.#missingParts -= 1;
  }
}

/**
 * Joins the parts of fragmented messages. Messages that are incomplete, corrupt or late are dropped silently,
 * like messages that a broker loses.
 */
export class Reassembler {
  readonly #incomplete = new Map<string, IncompleteMessage>();
  readonly #senders = new Map<string, Sender>();
  readonly #deadlines: DeadlineTimer;
  #bytes = 0;
  #dropped = 0;

  constructor(
    private readonly options: ReassemblerOptions,
    private readonly dependencies: ReassemblerDependencies,
  ) {
    this.#deadlines = new DeadlineTimer(dependencies.clock, () => this.#dropExpired());
  }

  /** The memory used by incomplete messages. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The number of messages dropped since the start: late, too large, corrupt, or replaced by others. */
  get dropped(): number {
    return this.#dropped;
  }

  /**
   * Adds a copy of one part.
   *
   * @param scope Separates receivers that get the same parts, such as two subscriptions of one client.
   * @param budget The memory budget, if the message is a request.
   * @returns The complete message if this was its last missing part. Its payload has its own memory.
   */
  add(
    scope: string,
    fragment: Fragment,
    message: InboundMessage,
    budget?: RequestMemoryBudget,
  ): InboundMessage | undefined {
    const incomplete = this.#findOrCreate(`${scope} ${fragment.id}`, fragment, budget);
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
      this.#deadlines.fireBy(incomplete.deadline);
      const addedBytes = message.payload.length + encodedHeaderSize(message.headers);
      if (budget !== undefined) {
        incomplete.arrivedBytes += addedBytes;
        budget.hold(incomplete, incomplete.arrivedBytes, addedBytes);
      }
      while (this.#bytes > this.options.bytesMax) this.#oldestOfLargestSender().giveUp();
      return undefined;
    }
    this.#remove(incomplete);
    if (crc32(incomplete.payload) !== fragment.crc32) {
      this.#dropped += 1;
      return undefined;
    }
    const { subject, reply, headers, payload } = incomplete;
    return { subject, reply, headers, payload, isLasting: true };
  }

  /** True if more parts of this message are expected. */
  awaits(scope: string, { id }: Fragment): boolean {
    return this.#incomplete.has(`${scope} ${id}`);
  }

  close(): void {
    for (const incomplete of this.#incomplete.values()) this.#remove(incomplete);
    this.#deadlines.cancel();
  }

  #findOrCreate(
    key: string,
    fragment: Fragment,
    budget: RequestMemoryBudget | undefined,
  ): IncompleteMessage | undefined {
    const existing = this.#incomplete.get(key);
    if (existing !== undefined) return existing.matches(fragment) ? existing : undefined;
    if (fragment.bytes > this.options.messageBytesMax) {
      this.#dropped += 1;
      return undefined;
    }
    const incomplete: IncompleteMessage = new IncompleteMessage(key, fragment, budget, () => {
      this.#drop(incomplete);
      if (budget !== undefined && incomplete.reply !== undefined)
        this.dependencies.refuse?.(incomplete.reply);
    });
    const sender = this.#senders.get(incomplete.host) ?? { incomplete: new Set(), bytes: 0 };
    this.#senders.set(incomplete.host, sender);
    this.#incomplete.set(key, incomplete);
    sender.incomplete.add(incomplete);
    sender.bytes += fragment.bytes;
    this.#bytes += fragment.bytes;
    return incomplete;
  }

  #oldestOfLargestSender(): IncompleteMessage {
    let largest: Sender | undefined;
    for (const sender of this.#senders.values()) if (sender.bytes > (largest?.bytes ?? 0)) largest = sender;
    return largest!.incomplete.values().next().value!;
  }

  #dropExpired(): void {
    const now = this.dependencies.clock.now();
    let next = Infinity;
    for (const incomplete of this.#incomplete.values()) {
      if (incomplete.deadline <= now) this.#drop(incomplete);
      else next = Math.min(next, incomplete.deadline);
    }
    // The spacing limits the searches during a flood of incomplete messages.
    this.#deadlines.fireBy(next, this.options.timeoutMs / 32);
  }

  #drop(incomplete: IncompleteMessage): void {
    this.#remove(incomplete);
    this.#dropped += 1;
  }

  #remove(incomplete: IncompleteMessage): void {
    if (!this.#incomplete.delete(incomplete.key)) return;
    const sender = this.#senders.get(incomplete.host)!;
    sender.incomplete.delete(incomplete);
    if (sender.incomplete.size === 0) this.#senders.delete(incomplete.host);
    sender.bytes -= incomplete.first.bytes;
    this.#bytes -= incomplete.first.bytes;
    incomplete.budget?.release(incomplete);
  }
}

export function withoutFragment(headers: Headers | undefined): Headers | undefined {
  if (headers === undefined) return undefined;
  const { [FRAGMENT_HEADER]: _fragment, ...otherHeaders } = headers;
  return Object.keys(otherHeaders).length === 0 ? undefined : otherHeaders;
}
