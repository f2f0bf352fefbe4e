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

/**
 * Matches the value of the fragment header that announces a deferred response (a large response that the
 * requester fetches in parts): `held <bytes>`.
 */
const DEFERRED_ANNOUNCEMENT = /^held (\d{1,12})$/;

/**
 * Limits how many parts of a deferred response are requested at once, and sets the shortest timeout for a
 * part.
 */
const TRANSFER_WINDOW_OPTIONS = { windowMax: WINDOW_PARTS, timeoutMsMin: 5000 };
/** How often a part is requested before the requester gives up. */
const PART_ATTEMPTS_MAX = 4;
/** The sender discards a deferred response if no part of it is requested for this long. */
const IDLE_RESPONSE_TIMEOUT_MS = 30_000;

/**
 * If `headers` announce a deferred response (a large response that the requester fetches in parts), returns
 * its size. Otherwise returns `undefined`.
 */
export function deferredResponseSize(headers: Headers | undefined): number | undefined {
  const match = DEFERRED_ANNOUNCEMENT.exec(headers?.[FRAGMENT_HEADER] ?? "");
  return match === null ? undefined : Number(match[1]);
}

export function deferredResponseHeaders(bytes: number): Headers {
  return { [FRAGMENT_HEADER]: `held ${bytes}` };
}

/** Supplies the parts of a deferred response: a large response that the requester fetches part by part. */
export interface DeferredParts {
  /** @param start The byte offset of the part. It comes from the requester, and has not been validated. */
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

/**
 * The sender's side of a deferred response: serves each part of a large response when the requester asks for
 * it.
 */
export class ResponsePartServer {
  #expiryTimer: Timer | undefined;

  /**
   * @param forget Discards the response. Called once, when no part has been requested for
   *   `IDLE_RESPONSE_TIMEOUT_MS`.
   */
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

  /** Handles a request for a part. The request's payload is the part's byte offset, in decimal. */
  readonly receive = ({ payload: encodedOffset, reply }: InboundMessage): void => {
    const { parts, inbox } = this.options;
    if (reply === undefined || inboxOf(reply) !== inbox) return;
    this.#restartExpiryTimer();
    parts.readPart(Number(decodeUtf8(encodedOffset)), (part) =>
      this.link.send(reply, part, undefined, undefined),
    );
  };

  close(): void {
    this.#expiryTimer?.cancel();
    this.options.parts.close?.();
  }

  #restartExpiryTimer(): void {
    this.#expiryTimer?.cancel();
    this.#expiryTimer = this.clock.setTimer(IDLE_RESPONSE_TIMEOUT_MS, this.forget);
  }
}

type SendRequest = (
  subject: string,
  payload: Uint8Array,
  options: RequestOptions,
  callback: (result: RequestResult) => void,
) => void;

/**
 * The requester's side of a deferred response: fetches a large response of `bytes` bytes from its sender,
 * part by part.
 *
 * @param onSettled Called once: with the whole response, or with `undefined` if it can't be fetched.
 */
export function fetchDeferredResponse(
  { subject, bytes }: { readonly subject: string; readonly bytes: number },
  sendRequest: SendRequest,
  clock: Clock,
  onSettled: (payload: Uint8Array | undefined) => void,
): void {
  const wholeResponse = new Uint8Array(bytes);
  let requestedBytes = 0;
  let receivedBytes = 0;
  let partBytes = 0;
  let isSettled = false;
  const transferWindow = new TransferWindow(TRANSFER_WINDOW_OPTIONS, clock);
  const settle = (result: Uint8Array | undefined): void => {
    if (isSettled) return;
    isSettled = true;
    onSettled(result);
  };
  const fillWindow = (): void => {
    // The sender chooses the size of the parts, so it is known only after the first one.
    const windowEnd =
      partBytes === 0 ? 1 : Math.min(bytes, receivedBytes + transferWindow.window * partBytes);
    for (; requestedBytes < windowEnd; requestedBytes += partBytes || bytes) requestPart(requestedBytes, 1);
  };
  const requestPart = (offset: number, attempt: number): void =>
    sendRequest(
      subject,
      utf8(String(offset)),
      { timeoutMs: transferWindow.timeoutMs },
      transferWindow.timed((result) => {
        if (isSettled) return;
        if (result.kind !== "answer") {
          return attempt < PART_ATTEMPTS_MAX ? requestPart(offset, attempt + 1) : settle(undefined);
        }
        wholeResponse.set(result.payload, offset);
        receivedBytes += result.payload.length;
        if (partBytes === 0) {
          partBytes = result.payload.length;
          requestedBytes = partBytes;
        }
        if (receivedBytes === bytes) settle(wholeResponse);
        else fillWindow();
      }),
    );
  fillWindow();
}
