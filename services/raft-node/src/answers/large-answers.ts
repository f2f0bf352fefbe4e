import { EMPTY_BYTES, pushAll, type ActorRef, type Clock, type Timer } from "@quorate/base";
import { ANSWER_BYTES_MAX } from "@quorate/state-machine";
import { encodeAnswerPart, type AnswerPartRequest } from "@quorate/wire";
import type { AnswerPartsMessage, AnswerPartsReport } from "../messages/applier-messages";

/** A response is dropped after this long without a request for it. A gateway repeats its request as long as its client waits. */
const IDLE_TIMEOUT_MS = 60_000;

/** The part that tells a gateway that this member no longer has the response. */
const LOST_PART = { totalBytes: 0, content: EMPTY_BYTES };

/** The pseudo part index of a request that asks only for the response's size. */
const SIZE_ONLY_INDEX = -1;

type SendPart = (bytes: Uint8Array) => void;

interface LargeAnswer {
  /** A part that has arrived at the gateway is `undefined`. */
  readonly parts: (Uint8Array | undefined)[];
  totalBytes: number;
  /** The number of parts that the applier was asked for. */
  wanted: number;
  complete: boolean;
  /** The index of the first part that the gateway still needs. */
  neededFrom: number;
  /** Requests for parts that are not encoded yet, or for the size. */
  waiting: { readonly index: number; readonly send: SendPart }[];
  askedAt: number;
  forgetting: Timer | undefined;
}

/**
 * Large responses that gateways fetch from this member, a few parts at a time. So neither this member, the broker nor the gateway
 * holds a whole response, and Raft's messages pass between the parts.
 */
export class LargeAnswers {
  readonly #answers = new Map<bigint, LargeAnswer>();

  constructor(
    private readonly dependencies: { readonly applier: ActorRef<AnswerPartsMessage>; readonly clock: Clock },
  ) {}

  get size(): number {
    return this.#answers.size;
  }

  report({ id, parts, totalBytes, complete }: AnswerPartsReport): void {
    const isFirst = totalBytes === 0 && parts.length === 0 && !complete;
    const answer = this.#answers.get(id) ?? (isFirst ? this.#open(id) : undefined);
    if (answer === undefined) return; // the gateway does not need it any more
    pushAll(answer.parts, parts);
    answer.totalBytes = totalBytes;
    answer.complete = complete;
    const ready = answer.waiting.filter(({ index }) => isReady(answer, index));
    answer.waiting = answer.waiting.filter(({ index }) => !isReady(answer, index));
    for (const { index, send } of ready) send(encodePart(answer, index));
  }

  /** @param send `undefined`: the gateway only tells which parts it still needs. */
  ask({ answer: id, index, neededFrom, isSizeOnly }: AnswerPartRequest, send: SendPart | undefined): void {
    const answer = this.#answers.get(id);
    if (answer === undefined) return send?.(encodeAnswerPart(LOST_PART));
    answer.askedAt = this.dependencies.clock.now();
    if (isSizeOnly === true && send !== undefined) return this.#requestSize(id, answer, send);
    const deliveredCount = Math.min(neededFrom, answer.parts.length);
    for (; answer.neededFrom < deliveredCount; answer.neededFrom += 1) answer.parts[answer.neededFrom] = undefined;
    if (neededFrom > index) return this.#forget(id, answer);
    if (isReady(answer, index)) return send?.(encodePart(answer, index));
    if (send !== undefined) {
      answer.waiting.push({ index, send });
      answer.wanted = Math.max(answer.wanted, index + 1);
    }
    this.dependencies.applier.tell({ kind: "answer-parts", id, wanted: answer.wanted });
  }

  close(): void {
    for (const { forgetting } of this.#answers.values()) forgetting?.cancel();
    this.#answers.clear();
  }

  #requestSize(id: bigint, answer: LargeAnswer, send: SendPart): void {
    if (isReady(answer, SIZE_ONLY_INDEX)) return send(encodePart(answer, SIZE_ONLY_INDEX));
    answer.waiting.push({ index: SIZE_ONLY_INDEX, send });
    this.dependencies.applier.tell({ kind: "answer-parts", id, wanted: answer.wanted, wantsSize: true });
  }

  #open(id: bigint): LargeAnswer {
    const lastRequestedAt = this.dependencies.clock.now();
    const answer: LargeAnswer = {
      parts: [],
      totalBytes: 0,
      wanted: 0,
      complete: false,
      neededFrom: 0,
      waiting: [],
      askedAt: lastRequestedAt,
      forgetting: undefined,
    };
    this.#answers.set(id, answer);
    this.#scheduleExpiry(id, answer, IDLE_TIMEOUT_MS);
    return answer;
  }

  /** Each response has one timer, however often parts of it are requested. */
  #scheduleExpiry(id: bigint, answer: LargeAnswer, afterMs: number): void {
    const { clock } = this.dependencies;
    answer.forgetting = clock.setTimer(afterMs, () => {
      const leftMs = answer.askedAt + IDLE_TIMEOUT_MS - clock.now();
      if (leftMs > 0) this.#scheduleExpiry(id, answer, leftMs);
      else this.#forget(id, answer);
    });
  }

  #forget(id: bigint, answer: LargeAnswer): void {
    answer.forgetting?.cancel();
    this.#answers.delete(id);
    if (!answer.complete) this.dependencies.applier.tell({ kind: "answer-parts", id, wanted: undefined });
  }
}

function isReady({ parts, totalBytes, complete }: LargeAnswer, index: number): boolean {
  return complete || (index === SIZE_ONLY_INDEX ? totalBytes > 0 : index < parts.length);
}

function encodePart({ parts, totalBytes }: LargeAnswer, index: number): Uint8Array {
  const content = index === SIZE_ONLY_INDEX ? EMPTY_BYTES : parts[index];
  if (content !== undefined) return encodeAnswerPart({ totalBytes, content });
  // A response that is too large for any client has no parts. Its size tells the gateway why.
  return encodeAnswerPart(totalBytes > ANSWER_BYTES_MAX && index === 0 ? { ...LOST_PART, totalBytes } : LOST_PART);
}
