import { crc32, piecesOf, type ByteSource } from "@quorate/base";
import type { Headers } from "../transport";

/** The header of each part of a fragmented message: `<id> <part> <total> <bytes> <crc32>[ offer]`. */
export const FRAGMENT_HEADER = "Quorate-Fragment";

/**
 * Headers that make every Quorate transport ignore a message. A request with them tests whether a subject has
 * subscribers, because the broker still reports "no responders".
 */
export const IGNORED_HEADERS = { [FRAGMENT_HEADER]: "none" } as const;

/** The message id in the fragment header of an echo request. See `ECHO_HEADERS`. */
export const ECHO_ID = "echo-0";

/**
 * The headers of an echo request, which tests whether responses arrive. The request poses as the first part
 * of a fragmented message that is far above the size limit. The receiver's transport answers by asking for
 * the other parts, but allocates no memory and doesn't call the service's handler.
 */
export const ECHO_HEADERS = { [FRAGMENT_HEADER]: `${ECHO_ID} 0 2 999999999999 0 offer` } as const;

export function isEcho(headers: Headers | undefined): boolean {
  return headers?.[FRAGMENT_HEADER] === ECHO_HEADERS[FRAGMENT_HEADER];
}

/**
 * The header with which a receiver accepts the first part of a fragmented request, and asks for the other
 * parts. The value is the fragmented message's id. The sender must send the other parts to the subject in
 * `reply`.
 */
export const ACCEPT_HEADER = "Quorate-Fragment-Accept";

/**
 * A header on the response to the first part of a fragmented request. It tells the sender that the request
 * came from another NATS account, through a service import. In that case the broker replaces the reply
 * subject.
 */
export const IMPORTED_HEADER = "Quorate-Imported";

/**
 * Returns the headers with which a receiver accepts the first part of the fragmented request `id`. `reply` is
 * the subject to which the acceptance is sent.
 */
export function acceptHeaders(id: string, reply: string): Headers {
  return { [ACCEPT_HEADER]: id, ...(reply.startsWith("_R_.") && { [IMPORTED_HEADER]: "service" }) };
}

/** Describes one part of a fragmented message. It is sent in the header `FRAGMENT_HEADER`. */
export interface Fragment {
  /** The id of the fragmented message, unique among all senders. */
  readonly id: string;
  /** The index of this part, from 0 to `total - 1`. */
  readonly part: number;
  /** The number of parts in the message. */
  readonly total: number;
  /** The size of the whole payload. */
  readonly bytes: number;
  /** The checksum of the whole payload. */
  readonly crc32: number;
  /**
   * True on the first part of a fragmented request. The sender sends the other parts only after the receiver
   * has asked for them. See the README.
   */
  readonly offered: boolean;
}

export interface FragmentPart {
  readonly fragment: Fragment;
  /** A view into the original payload. */
  readonly payload: Uint8Array;
}

export interface FragmenterOptions {
  /** The prefix of the ids of fragmented messages. It is unique to this client. */
  readonly idPrefix: string;
  /** Larger payloads are split into parts of this size; the last part may be smaller. At least 1. */
  readonly fragmentBytes: number;
}

/** Splits payloads that are too large for one message. */
export class Fragmenter {
  #messageCount = 0;

  constructor(readonly options: FragmenterOptions) {}

  mustSplit(payload: ByteSource): boolean {
    return payload.length > this.options.fragmentBytes;
  }

  /**
   * @param offered If true, the first part is marked so that the receiver must ask for the other parts. See
   *   {@link Fragment.offered}.
   */
  split(payload: Uint8Array, offered: boolean): FragmentPart[] {
    return [...this.parts(payload, offered)];
  }

  /** Like `split`, but lazy: each part is read from the payload only when the iterator reaches it. */
  *parts(payload: ByteSource, offered: boolean): Generator<FragmentPart, void> {
    const { idPrefix, fragmentBytes } = this.options;
    const id = `${idPrefix}-${this.#messageCount.toString(36)}`;
    this.#messageCount += 1;
    const bytes = payload.length;
    const total = Math.ceil(bytes / fragmentBytes);
    const checksum = piecesOf(payload).reduce((sum, chunk) => crc32(chunk, sum), 0);
    for (let part = 0; part < total; part += 1)
      yield {
        fragment: { id, part, total, bytes, crc32: checksum, offered: offered && part === 0 },
        payload: payload.subarray(part * fragmentBytes, (part + 1) * fragmentBytes),
      };
  }
}

/**
 * Returns the id of the client that has sent the part. The id of a message is its client's `idPrefix`, a dash
 * and a number.
 */
export function fragmentSenderId({ id }: Fragment): string {
  return id.slice(0, id.lastIndexOf("-"));
}

export function encodeFragment({ id, part, total, bytes, crc32: checksum, offered }: Fragment): string {
  return `${id} ${part} ${total} ${bytes} ${checksum.toString(16)}${offered ? " offer" : ""}`;
}

/** @returns `undefined` if `text` isn't a valid description of a part. Any client could have sent it. */
export function decodeFragment(text: string): Fragment | undefined {
  const match = /^(\S+) (\d{1,9}) (\d{1,9}) (\d{1,12}) ([0-9a-f]{1,8})( offer)?$/.exec(text);
  if (match === null) return undefined;
  const fragment: Fragment = {
    id: match[1]!,
    part: Number(match[2]),
    total: Number(match[3]),
    bytes: Number(match[4]),
    crc32: Number.parseInt(match[5]!, 16),
    offered: match[6] !== undefined,
  };
  return fragment.total >= 2 && fragment.part < fragment.total && fragment.bytes >= fragment.total
    ? fragment
    : undefined;
}
