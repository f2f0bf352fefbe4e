import { EMPTY_BYTES, type Clock, type Timer } from "@quorate/base";
import { encodeAnswerPart, type AnswerPartRequest } from "@quorate/wire";
import type { AnswerPartsReport } from "../messages/applier-messages";

/** A gateway repeats its request as long as its client waits. After this long without a request the answer is dropped. */
const FORGET_AFTER_MS = 60_000;

type Send = (bytes: Uint8Array) => void;

interface LargeAnswer {
  /** A part that has arrived at the gateway is `undefined`. */
  readonly parts: (Uint8Array | undefined)[];
  bytes: number;
  complete: boolean;
  neededFrom: number;
  /** Requests that came before the answer was complete. They wait because the total size was not known. */
  waiting: { readonly index: number; readonly send: Send }[];
  askedAt: number;
  forgetting: Timer | undefined;
}

/**
 * Large answers that gateways fetch from this member, a few parts at a time. So neither the broker nor the gateway
 * holds a whole answer, and Raft's messages pass between the parts.
 */
export class LargeAnswers {
  readonly #answers = new Map<bigint, LargeAnswer>();

  constructor(private readonly dependencies: { readonly clock: Clock }) {}

  get size(): number {
    return this.#answers.size;
  }

  report({ id, parts, complete }: AnswerPartsReport): void {
    const answer = this.#answers.get(id) ?? (parts.length === 0 && !complete ? this.#open(id) : undefined);
    if (answer === undefined) return; // the gateway does not need it any more
    for (const part of parts) {
      answer.parts.push(part);
      answer.bytes += part.length;
    }
    if (!complete) return;
    answer.complete = true;
    const { waiting } = answer;
    answer.waiting = [];
    for (const { index, send } of waiting) send(partOf(answer, index));
  }

  ask({ answer: id, index, neededFrom }: AnswerPartRequest, send: Send): void {
    const answer = this.#answers.get(id);
    if (answer === undefined) return send(encodeAnswerPart({ totalBytes: 0, content: EMPTY_BYTES }));
    answer.askedAt = this.dependencies.clock.now();
    const arrived = Math.min(neededFrom, answer.parts.length);
    for (; answer.neededFrom < arrived; answer.neededFrom += 1) answer.parts[answer.neededFrom] = undefined;
    if (neededFrom > index) return this.#forget(id, answer);
    if (answer.complete) send(partOf(answer, index));
    else answer.waiting.push({ index, send });
  }

  close(): void {
    for (const [id, answer] of this.#answers) this.#forget(id, answer);
  }

  #open(id: bigint): LargeAnswer {
    const askedAt = this.dependencies.clock.now();
    const answer: LargeAnswer = {
      parts: [],
      bytes: 0,
      complete: false,
      neededFrom: 0,
      waiting: [],
      askedAt,
      forgetting: undefined,
    };
    this.#answers.set(id, answer);
    this.#forgetLater(id, answer, FORGET_AFTER_MS);
    return answer;
  }

  /** Each answer has one timer, however often parts of it are requested. */
  #forgetLater(id: bigint, answer: LargeAnswer, afterMs: number): void {
    const { clock } = this.dependencies;
    answer.forgetting = clock.setTimer(afterMs, () => {
      const leftMs = answer.askedAt + FORGET_AFTER_MS - clock.now();
      if (leftMs > 0) this.#forgetLater(id, answer, leftMs);
      else this.#forget(id, answer);
    });
  }

  #forget(id: bigint, answer: LargeAnswer): void {
    answer.forgetting?.cancel();
    this.#answers.delete(id);
  }
}

function partOf({ parts, bytes }: LargeAnswer, index: number): Uint8Array {
  return encodeAnswerPart({ totalBytes: bytes, content: parts[index] ?? EMPTY_BYTES });
}
