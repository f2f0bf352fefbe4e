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
   * The memory limit for all incomplete messages together. When it is exceeded, the reassembler finds the
   * sender that uses the most memory, and drops that sender's oldest message.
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
   * Charges a request for `addedBytes` that have just arrived. `bytes` is the request's new total. If the
   * budget is exceeded, this request or other requests may be dropped.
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
const MESSAGE_BOOKKEEPING_BYTES = 1024;

interface SenderState {
  /** The sender's incomplete messages, ordered by the arrival of their first part. */
  readonly incomplete: Set<IncompleteMessage>;
  /** The memory that is allocated for the sender's incomplete messages. */
  bytes: number;
}

/** A message with missing parts. */
class IncompleteMessage implements PartialRequest {
  /** The id of the client that sends the message. */
  readonly host: string;
  /**
   * The memory that the message really uses: the parts that have arrived, plus overhead. The unwritten pages
   * of `payload` take no physical memory.
   */
  arrivedBytes = MESSAGE_BOOKKEEPING_BYTES;
  /** The message is dropped if no further part has arrived by this time. */
  deadline: Instant = Infinity;
  /**
   * `subject`, `reply` and `headers` are copied from the first part, because the other parts don't contain
   * them.
   */
  subject = "";
  reply: string | undefined = undefined;
  headers: Headers | undefined = undefined;
  readonly payload: Uint8Array;
  /** One flag for each part: 1 if the part has arrived. */
  readonly #hasPart: Uint8Array;
  #missingPartCount: number;

  constructor(
    /** The message's key in the reassembler's map. */
    readonly key: string,
    /** The header of the part that arrived first. Later parts must agree with it. */
    readonly first: Fragment,
    readonly budget: RequestMemoryBudget | undefined,
    readonly giveUp: () => void,
  ) {
    this.host = fragmentSenderId(first);
    this.payload = new Uint8Array(first.bytes);
    this.#hasPart = new Uint8Array(first.total);
    this.#missingPartCount = first.total;
  }

  get complete(): boolean {
    return this.#missingPartCount === 0;
  }

  matches(fragment: Fragment): boolean {
    const { total, bytes, crc32: checksum } = this.first;
    return fragment.total === total && fragment.bytes === bytes && fragment.crc32 === checksum;
  }

  /**
   * Copies a part into the payload. Parts may arrive in any order and more than once. All parts except the
   * last have the same size, and the last part's offset follows from the total size.
   */
  add({ part, total, bytes }: Fragment, payload: Uint8Array): void {
    if (this.#hasPart[part] === 1) return;
    const offset = part === total - 1 ? bytes - payload.length : part * payload.length;
    if (offset < 0 || offset + payload.length > bytes) return;
    this.payload.set(payload, offset);
    this.#hasPart[part] = 1;
    this.#missingPartCount -= 1;
  }
}

/**
 * Joins the parts of fragmented messages. Messages that are incomplete, corrupt or late are dropped silently,
 * like messages that a broker loses.
 */
export class Reassembler {
  readonly #incompleteMessages = new Map<string, IncompleteMessage>();
  readonly #sendersById = new Map<string, SenderState>();
  readonly #expiryTimer: DeadlineTimer;
  #allocatedBytes = 0;
  #droppedCount = 0;

  constructor(
    private readonly options: ReassemblerOptions,
    private readonly dependencies: ReassemblerDependencies,
  ) {
    this.#expiryTimer = new DeadlineTimer(dependencies.clock, () => this.#dropExpired());
  }

  /** The memory used by incomplete messages. */
  get bytes(): number {
    return this.#allocatedBytes;
  }

  /**
   * The number of messages dropped since the start, because they timed out, were too large or corrupt, or
   * were evicted for lack of memory.
   */
  get dropped(): number {
    return this.#droppedCount;
  }

  /**
   * Copies one part into its incomplete message.
   *
   * @param scope Separates receivers that get the same parts, such as two subscriptions of one client.
   * @param budget The memory budget, if the message is a request.
   * @returns The complete message if this was its last missing part. The caller may keep the message's
   *   payload.
   */
  add(
    scope: string,
    fragment: Fragment,
    message: InboundMessage,
    budget?: RequestMemoryBudget,
  ): InboundMessage | undefined {
    const partialMessage = this.#findOrCreate(`${scope} ${fragment.id}`, fragment, budget);
    if (partialMessage === undefined) return undefined;
    if (fragment.part === 0) {
      partialMessage.subject = message.subject;
      partialMessage.reply = message.reply;
      partialMessage.headers = withoutFragmentHeader(message.headers);
    }
    partialMessage.add(fragment, message.payload);
    if (!partialMessage.complete) {
      // Each part restarts the timeout, because a large message may take long on a slow connection.
      partialMessage.deadline = this.dependencies.clock.now() + this.options.timeoutMs;
      this.#expiryTimer.fireBy(partialMessage.deadline);
      const addedBytes = message.payload.length + encodedHeaderSize(message.headers);
      if (budget !== undefined) {
        partialMessage.arrivedBytes += addedBytes;
        budget.hold(partialMessage, partialMessage.arrivedBytes, addedBytes);
      }
      while (this.#allocatedBytes > this.options.bytesMax) this.#oldestOfLargestSender().giveUp();
      return undefined;
    }
    this.#remove(partialMessage);
    if (crc32(partialMessage.payload) !== fragment.crc32) {
      this.#droppedCount += 1;
      return undefined;
    }
    const { subject, reply, headers, payload } = partialMessage;
    return { subject, reply, headers, payload, isLasting: true };
  }

  /** True if more parts of this message are expected. */
  awaits(scope: string, { id }: Fragment): boolean {
    return this.#incompleteMessages.has(`${scope} ${id}`);
  }

  close(): void {
    for (const incomplete of this.#incompleteMessages.values()) this.#remove(incomplete);
    this.#expiryTimer.cancel();
  }

  #findOrCreate(
    key: string,
    fragment: Fragment,
    budget: RequestMemoryBudget | undefined,
  ): IncompleteMessage | undefined {
    const existing = this.#incompleteMessages.get(key);
    if (existing !== undefined) return existing.matches(fragment) ? existing : undefined;
    if (fragment.bytes > this.options.messageBytesMax) {
      this.#droppedCount += 1;
      return undefined;
    }
    const incomplete: IncompleteMessage = new IncompleteMessage(key, fragment, budget, () => {
      this.#drop(incomplete);
      if (budget !== undefined && incomplete.reply !== undefined)
        this.dependencies.refuse?.(incomplete.reply);
    });
    const sender = this.#sendersById.get(incomplete.host) ?? { incomplete: new Set(), bytes: 0 };
    this.#sendersById.set(incomplete.host, sender);
    this.#incompleteMessages.set(key, incomplete);
    sender.incomplete.add(incomplete);
    sender.bytes += fragment.bytes;
    this.#allocatedBytes += fragment.bytes;
    return incomplete;
  }

  #oldestOfLargestSender(): IncompleteMessage {
    let largestSender: SenderState | undefined;
    for (const sender of this.#sendersById.values())
      if (sender.bytes > (largestSender?.bytes ?? 0)) largestSender = sender;
    return largestSender!.incomplete.values().next().value!;
  }

  #dropExpired(): void {
    const now = this.dependencies.clock.now();
    let nextDeadline = Infinity;
    for (const incomplete of this.#incompleteMessages.values()) {
      if (incomplete.deadline <= now) this.#drop(incomplete);
      else nextDeadline = Math.min(nextDeadline, incomplete.deadline);
    }
    // The second argument is a minimum spacing between timer runs. It limits how often all messages are
    // scanned during a flood of incomplete messages.
    this.#expiryTimer.fireBy(nextDeadline, this.options.timeoutMs / 32);
  }

  #drop(incomplete: IncompleteMessage): void {
    this.#remove(incomplete);
    this.#droppedCount += 1;
  }

  #remove(incomplete: IncompleteMessage): void {
    if (!this.#incompleteMessages.delete(incomplete.key)) return;
    const sender = this.#sendersById.get(incomplete.host)!;
    sender.incomplete.delete(incomplete);
    if (sender.incomplete.size === 0) this.#sendersById.delete(incomplete.host);
    sender.bytes -= incomplete.first.bytes;
    this.#allocatedBytes -= incomplete.first.bytes;
    incomplete.budget?.release(incomplete);
  }
}

export function withoutFragmentHeader(headers: Headers | undefined): Headers | undefined {
  if (headers === undefined) return undefined;
  const { [FRAGMENT_HEADER]: _fragment, ...otherHeaders } = headers;
  return Object.keys(otherHeaders).length === 0 ? undefined : otherHeaders;
}
