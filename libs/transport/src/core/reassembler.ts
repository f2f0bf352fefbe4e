import { crc32, type Clock, DeadlineTimer, type Instant } from "@quorate/base";
import { headerBytesOf } from "../headers";
import { FRAGMENT_HEADER, fragmenterOf, type Fragment } from "./fragment";
import type { Headers, InboundMessage } from "../transport";

export interface ReassemblerOptions {
  /** Milliseconds without a new part after which an incomplete message is dropped. */
  readonly timeoutMs: number;
  /** Larger messages are refused. The sender knows this limit too. */
  readonly messageBytesMax: number;
  /** The limit for all incomplete messages together. Beyond it, the sender that holds the most loses its oldest one. */
  readonly bytesMax: number;
}

/** A request of which only some parts have arrived. */
export interface RequestInParts {
  /** Names its sender. */
  readonly host: string;
  /** Drops the parts, and refuses the request. */
  giveUp(): void;
}

/** The memory that requests in parts share with the other incomplete requests of a process. */
export interface RequestRoom {
  /** Counts `more` bytes that have arrived, which makes `bytes` in all. May give up this request, or others. */
  hold(request: RequestInParts, bytes: number, more: number): void;
  release(request: RequestInParts): void;
}

export interface ReassemblerDependencies {
  readonly clock: Clock;
  /** Answers a request that is dropped for lack of room. */
  readonly refuse?: (reply: string) => void;
}

/** What the objects of a message take. */
const OVERHEAD_BYTES = 1024;

interface Sender {
  /** Ordered by the arrival of the first part. */
  readonly incomplete: Set<Incomplete>;
  bytes: number;
}

/** A message with missing parts. */
class Incomplete implements RequestInParts {
  readonly host: string;
  /** The rest of `whole` takes no memory until it is written. */
  arrivedBytes = OVERHEAD_BYTES;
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
    readonly room: RequestRoom | undefined,
    readonly giveUp: () => void,
  ) {
    this.host = fragmenterOf(first);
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
 * Joins the parts of fragmented messages. Messages that are incomplete, corrupt or late are dropped silently, like
 * messages that a broker loses.
 */
export class Reassembler {
  readonly #incomplete = new Map<string, Incomplete>();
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
   * @param room Given if the message is a request.
   * @returns The whole message if this was its last missing part. Its payload has its own memory.
   */
  add(
    scope: string,
    fragment: Fragment,
    message: InboundMessage,
    room?: RequestRoom,
  ): InboundMessage | undefined {
    const incomplete = this.#find(`${scope} ${fragment.id}`, fragment, room);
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
      const more = message.payload.length + headerBytesOf(message.headers);
      room?.hold(incomplete, (incomplete.arrivedBytes += more), more);
      while (this.#bytes > this.options.bytesMax) this.#oldestOfLargestSender().giveUp();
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

  /** True if more parts of this message are expected. */
  awaits(scope: string, { id }: Fragment): boolean {
    return this.#incomplete.has(`${scope} ${id}`);
  }

  close(): void {
    for (const incomplete of this.#incomplete.values()) this.#remove(incomplete);
    this.#deadlines.cancel();
  }

  #find(key: string, fragment: Fragment, room: RequestRoom | undefined): Incomplete | undefined {
    const known = this.#incomplete.get(key);
    if (known !== undefined) return known.agrees(fragment) ? known : undefined;
    if (fragment.bytes > this.options.messageBytesMax) {
      this.#dropped += 1;
      return undefined;
    }
    const incomplete: Incomplete = new Incomplete(key, fragment, room, () => {
      this.#drop(incomplete);
      if (room !== undefined && incomplete.reply !== undefined) this.dependencies.refuse?.(incomplete.reply);
    });
    const sender = this.#senders.get(incomplete.host) ?? { incomplete: new Set(), bytes: 0 };
    this.#senders.set(incomplete.host, sender);
    this.#incomplete.set(key, incomplete);
    sender.incomplete.add(incomplete);
    sender.bytes += fragment.bytes;
    this.#bytes += fragment.bytes;
    return incomplete;
  }

  #oldestOfLargestSender(): Incomplete {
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
    this.#deadlines.setBy(next, this.options.timeoutMs / 32);
  }

  #drop(incomplete: Incomplete): void {
    this.#remove(incomplete);
    this.#dropped += 1;
  }

  #remove(incomplete: Incomplete): void {
    if (!this.#incomplete.delete(incomplete.key)) return;
    const sender = this.#senders.get(incomplete.host)!;
    sender.incomplete.delete(incomplete);
    if (sender.incomplete.size === 0) this.#senders.delete(incomplete.host);
    sender.bytes -= incomplete.first.bytes;
    this.#bytes -= incomplete.first.bytes;
    incomplete.room?.release(incomplete);
  }
}

export function withoutFragment(headers: Headers | undefined): Headers | undefined {
  if (headers === undefined) return undefined;
  const { [FRAGMENT_HEADER]: _fragment, ...rest } = headers;
  return Object.keys(rest).length === 0 ? undefined : rest;
}
