import { decodeUtf8, utf8, type ByteSource, type Clock, type Timer } from "@quorate/base";
import type { BrokerLink } from "../broker-link";
import { TransferWindow } from "../transfer-window";
import { FRAGMENT_HEADER } from "./fragment";
import { WINDOW_PARTS } from "./streamed-parts";
import { inboxOf } from "../subject";
import type { Headers, InboundMessage, RequestOptions, RequestResult } from "../transport";

/**
 * A *deferred response* is too large to send at once, because a broker disconnects a client with more than 64
 * MiB of unread data. The sender keeps the response and announces only its size. The requester then fetches
 * the parts with ordinary requests.
 */

/** Matches the value of the fragment header that announces a deferred response: `held <bytes>`. */
const DEFERRED_ANNOUNCEMENT = /^held (\d{1,12})$/;

const PACE = { windowMax: WINDOW_PARTS, timeoutMsMin: 5000 };
/** How often a part is requested before the requester gives up. */
const ATTEMPTS_MAX = 4;
/** How long the sender keeps the response without a request for a part. */
const FORGET_AFTER_MS = 30_000;

/**
 * Returns the size of the deferred response that `headers` announce, or `undefined` if they announce none.
 */
export function deferredResponseSize(headers: Headers | undefined): number | undefined {
  const match = DEFERRED_ANNOUNCEMENT.exec(headers?.[FRAGMENT_HEADER] ?? "");
  return match === null ? undefined : Number(match[1]);
}

export function deferredResponseHeaders(bytes: number): Headers {
  return { [FRAGMENT_HEADER]: `held ${bytes}` };
}

/** The source of the parts of a deferred response. */
export interface DeferredParts {
  /** @param start The position of the part, as the requester has sent it. */
  readPart(start: number, send: (part: Uint8Array) => void): void;
  close?(): void;
}

/** @param payload Must not change any more. */
export function splitIntoParts(payload: ByteSource, partBytes: number): DeferredParts {
  return {
    readPart: (start, send) => {
      if (start >= 0 && start < payload.length) send(payload.subarray(start, start + partBytes));
    },
  };
}

/** The sender's side: serves the parts of a response. */
export class ResponsePartServer {
  #expiryTimer: Timer | undefined;

  /** @param forget Called once, when no more requests come. */
  constructor(
    private readonly options: {
      readonly parts: DeferredParts;
      /** The inbox of the requester. Nobody else gets a part. */
      readonly inbox: string;
    },
    private readonly link: BrokerLink,
    private readonly clock: Clock,
    private readonly forget: () => void,
  ) {
    this.#restartExpiryTimer();
  }

  /** The message contains the position of the requested part. */
  readonly receive = ({ payload: from, reply }: InboundMessage): void => {
    const { parts, inbox } = this.options;
    if (reply === undefined || inboxOf(reply) !== inbox) return;
    this.#restartExpiryTimer();
    parts.readPart(Number(decodeUtf8(from)), (part) => this.link.send(reply, part, undefined, undefined));
  };

  close(): void {
    this.#expiryTimer?.cancel();
    this.options.parts.close?.();
  }

  #restartExpiryTimer(): void {
    this.#expiryTimer?.cancel();
    this.#expiryTimer = this.clock.setTimer(FORGET_AFTER_MS, this.forget);
  }
}

type SendRequest = (
  subject: string,
  payload: Uint8Array,
  options: RequestOptions,
  callback: (result: RequestResult) => void,
) => void;

/**
 * The requester's side: fetches a response of `bytes` bytes from its sender.
 *
 * @param settled Called once: with the whole response, or with `undefined` if it can't be fetched.
 */
export function fetchDeferredResponse(
  { subject, bytes }: { readonly subject: string; readonly bytes: number },
  sendRequest: SendRequest,
  clock: Clock,
  settled: (payload: Uint8Array | undefined) => void,
): void {
  const payload = new Uint8Array(bytes);
  let requestedBytes = 0;
  let receivedBytes = 0;
  let partBytes = 0;
  let isOver = false;
  const pace = new TransferWindow(PACE, clock);
  const end = (result: Uint8Array | undefined): void => {
    if (isOver) return;
    isOver = true;
    settled(result);
  };
  const fillWindow = (): void => {
    // The sender chooses the size of the parts, so it is known only after the first one.
    const windowEnd = partBytes === 0 ? 1 : Math.min(bytes, receivedBytes + pace.window * partBytes);
    for (; requestedBytes < windowEnd; requestedBytes += partBytes || bytes) requestPart(requestedBytes, 1);
  };
  const requestPart = (from: number, attempt: number): void =>
    sendRequest(
      subject,
      utf8(String(from)),
      { timeoutMs: pace.timeoutMs },
      pace.timed((result) => {
        if (isOver) return;
        if (result.kind !== "answer") {
          return attempt < ATTEMPTS_MAX ? requestPart(from, attempt + 1) : end(undefined);
        }
        payload.set(result.payload, from);
        receivedBytes += result.payload.length;
        if (partBytes === 0) {
          partBytes = result.payload.length;
          requestedBytes = partBytes;
        }
        if (receivedBytes === bytes) end(payload);
        else fillWindow();
      }),
    );
  fillWindow();
}
