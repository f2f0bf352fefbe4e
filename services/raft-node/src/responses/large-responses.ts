import { EMPTY_BYTES, pushAll, type ActorRef, type Clock, type Timer } from "@quorate/base";
import { RESPONSE_BYTES_MAX } from "@quorate/state-machine";
import { encodeResponsePart, type ResponsePartRequest } from "@quorate/wire";
import type { ResponsePartsMessage, ResponsePartsReport } from "../messages/applier-messages";

/**
 * A stored response is dropped if no gateway has requested it for this long. A gateway repeats its request
 * for as long as its client waits.
 */
const IDLE_TIMEOUT_MS = 60_000;

/** A sentinel part, which tells a gateway that this member no longer has the response. */
const LOST_PART = { totalBytes: 0, content: EMPTY_BYTES };

/** A special part index, which marks a request that asks only for the response's size. */
const SIZE_ONLY_INDEX = -1;

type SendPart = (bytes: Uint8Array) => void;

interface LargeResponse {
  /**
   * The parts that are encoded so far. A part is replaced by `undefined` once the gateway has received it.
   */
  readonly parts: (Uint8Array | undefined)[];
  /** The size of all parts together; 0 until it is known. */
  totalBytes: number;
  /** The number of parts that the applier was asked for. */
  wantedParts: number;
  /** True once the applier will send no more parts. */
  complete: boolean;
  /** The index of the first part that the gateway still needs. */
  neededFrom: number;
  /** Requests for parts that are not encoded yet, or for the size. */
  waiting: { readonly index: number; readonly send: SendPart }[];
  lastRequestedAt: number;
  expiryTimer: Timer | undefined;
}

/**
 * Serves large responses, which gateways fetch from this member a few parts at a time. This way no process
 * has to hold a whole response in memory, and Raft messages can be sent between the parts.
 */
export class LargeResponses {
  readonly #responses = new Map<bigint, LargeResponse>();

  constructor(
    private readonly dependencies: {
      readonly applier: ActorRef<ResponsePartsMessage>;
      readonly clock: Clock;
    },
  ) {}

  get size(): number {
    return this.#responses.size;
  }

  handleReport({ id, parts, totalBytes, complete }: ResponsePartsReport): void {
    const announcesNewResponse = totalBytes === 0 && parts.length === 0 && !complete;
    const response = this.#responses.get(id) ?? (announcesNewResponse ? this.#open(id) : undefined);
    if (response === undefined) return; // the gateway no longer needs this response
    pushAll(response.parts, parts);
    response.totalBytes = totalBytes;
    response.complete = complete;
    const readyRequests = response.waiting.filter(({ index }) => isReady(response, index));
    response.waiting = response.waiting.filter(({ index }) => !isReady(response, index));
    for (const { index, send } of readyRequests) send(encodePart(response, index));
  }

  /**
   * Handles a gateway's request for one part of a large response.
   *
   * @param send Sends the part. `undefined` if the gateway only reports which parts it still needs.
   */
  handlePartRequest(
    { response: id, index, neededFrom, isSizeOnly }: ResponsePartRequest,
    send: SendPart | undefined,
  ): void {
    const response = this.#responses.get(id);
    if (response === undefined) return send?.(encodeResponsePart(LOST_PART));
    response.lastRequestedAt = this.dependencies.clock.now();
    if (isSizeOnly === true && send !== undefined) return this.#handleSizeRequest(id, response, send);
    const deliveredCount = Math.min(neededFrom, response.parts.length);
    for (; response.neededFrom < deliveredCount; response.neededFrom += 1)
      response.parts[response.neededFrom] = undefined;
    if (neededFrom > index) return this.#forget(id, response);
    if (isReady(response, index)) return send?.(encodePart(response, index));
    if (send !== undefined) {
      response.waiting.push({ index, send });
      response.wantedParts = Math.max(response.wantedParts, index + 1);
    }
    this.dependencies.applier.tell({ kind: "answer-parts", id, wantedParts: response.wantedParts });
  }

  close(): void {
    for (const { expiryTimer } of this.#responses.values()) expiryTimer?.cancel();
    this.#responses.clear();
  }

  #handleSizeRequest(id: bigint, response: LargeResponse, send: SendPart): void {
    if (isReady(response, SIZE_ONLY_INDEX)) return send(encodePart(response, SIZE_ONLY_INDEX));
    response.waiting.push({ index: SIZE_ONLY_INDEX, send });
    this.dependencies.applier.tell({
      kind: "answer-parts",
      id,
      wantedParts: response.wantedParts,
      wantsSize: true,
    });
  }

  #open(id: bigint): LargeResponse {
    const lastRequestedAt = this.dependencies.clock.now();
    const response: LargeResponse = {
      parts: [],
      totalBytes: 0,
      wantedParts: 0,
      complete: false,
      neededFrom: 0,
      waiting: [],
      lastRequestedAt,
      expiryTimer: undefined,
    };
    this.#responses.set(id, response);
    this.#scheduleExpiry(id, response, IDLE_TIMEOUT_MS);
    return response;
  }

  /**
   * Sets the timer that drops an idle response. Requests don't reset the timer: when it fires, it is set
   * again for the remaining time.
   */
  #scheduleExpiry(id: bigint, response: LargeResponse, afterMs: number): void {
    const { clock } = this.dependencies;
    response.expiryTimer = clock.setTimer(afterMs, () => {
      const remainingMs = response.lastRequestedAt + IDLE_TIMEOUT_MS - clock.now();
      if (remainingMs > 0) this.#scheduleExpiry(id, response, remainingMs);
      else this.#forget(id, response);
    });
  }

  #forget(id: bigint, response: LargeResponse): void {
    response.expiryTimer?.cancel();
    this.#responses.delete(id);
    if (!response.complete)
      this.dependencies.applier.tell({ kind: "answer-parts", id, wantedParts: undefined });
  }
}

function isReady({ parts, totalBytes, complete }: LargeResponse, index: number): boolean {
  return complete || (index === SIZE_ONLY_INDEX ? totalBytes > 0 : index < parts.length);
}

function encodePart({ parts, totalBytes }: LargeResponse, index: number): Uint8Array {
  const content = index === SIZE_ONLY_INDEX ? EMPTY_BYTES : parts[index];
  if (content !== undefined) return encodeResponsePart({ totalBytes, content });
  // A response above `RESPONSE_BYTES_MAX` has no parts. Send its size anyway, so that the gateway can tell
  // that the response was too large.
  return encodeResponsePart(
    totalBytes > RESPONSE_BYTES_MAX && index === 0 ? { ...LOST_PART, totalBytes } : LOST_PART,
  );
}
