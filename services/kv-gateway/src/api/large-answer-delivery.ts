import { lendMemory } from "@quorate/base";
import type { Share } from "@quorate/protocol";
import type { AnswerParts, NextPart } from "../call/answer-parts";
import { fail, type AnswerCallback, type CallContext } from "../call/api-method";
import { unknownOutcome, type RequestFailure } from "../call/request-failure";
import { shareOf } from "../call/shares";
import { AnswerBudget, answerHolding, type AnswerClaim } from "./answer-budget";
import { FETCHING_BYTES, PassingAnswers } from "./passing-answers";

/** The responses that may be fetched for joining at once. */
export const JOINED_MAX = 8;

const NOT_SENT =
  "the request was carried out, but this member has no memory for the values that it returns: read them at the revision before. " +
  "Use gRPC for such requests, or raise --memory-limit";

/**
 * Lets answers in parts take turns for memory. A member reads a response only when its parts are fetched, so one that waits costs little.
 * It waits as long as needed, because it may belong to a write that has taken effect.
 *
 * Clients that read lists slowly may hold all of `budget`. So parts that are passed on have memory of their own, and so have the responses
 * to writes.
 */
export class LargeAnswerDelivery {
  /**
   * Only the first part tells how much memory a whole response needs. If first parts shared a budget with whole responses, they could fill it
   * and wait for ever.
   */
  readonly #joining = new AnswerBudget({ bytesMax: JOINED_MAX * FETCHING_BYTES });
  readonly #passingReads: PassingAnswers;
  readonly #passingWrites: PassingAnswers;
  readonly #joinedWrites: AnswerBudget;

  /** @param wholeBytesMax A response up to this size is joined even if it exceeds the budget. */
  constructor(
    private readonly budget: AnswerBudget,
    private readonly wholeBytesMax: number,
  ) {
    this.#passingReads = new PassingAnswers(budget.bytesMax / 2);
    this.#passingWrites = new PassingAnswers(budget.bytesMax / 4);
    this.#joinedWrites = new AnswerBudget({ bytesMax: budget.bytesMax / 4 });
  }

  /** True if a response waits for the memory of others. */
  get hasWaiting(): boolean {
    return [this.budget, this.#passingReads, this.#passingWrites, this.#joinedWrites].some(
      ({ hasWaiting }) => hasWaiting,
    );
  }

  /** Passes the parts on if the caller takes parts, measures them for a batch, and joins them otherwise. @param borrowed The beginning of the response. */
  deliver(borrowed: Uint8Array, parts: AnswerParts, context: CallContext, done: AnswerCallback): void {
    const header = new Uint8Array(borrowed);
    // Parts that were passed on are garbage, which must be collected as fast as they come.
    parts.counters.push((bytes) => void this.budget.noteArrival(bytes));
    const share = shareOf(context);
    if (context.takesParts === true)
      return this.claimPassing(share, parts.isOfWrite, (place) =>
        answerHolding(header, place, done, { parts }),
      );
    const turn = this.#joining.open(share);
    const ended: AnswerCallback = (outcome) => {
      done(outcome);
      turn.release();
    };
    turn.takeAll(FETCHING_BYTES, () =>
      context.batch === undefined
        ? this.#join(header, parts, share, ended)
        : this.#measure(header, parts, ended),
    );
  }

  /** Waits for a turn to pass on parts. @param admitted Called once, possibly at once. The place must be released. */
  claimPassing(
    share: Share,
    isOfWrite: boolean,
    admitted: (place: Pick<AnswerClaim, "release">) => void,
  ): void {
    (isOfWrite ? this.#passingWrites : this.#passingReads).enter(share, admitted);
  }

  /** Waits for the memory of a whole response. @param granted Called once, possibly at once. The claim must be released. */
  claimWhole(share: Share, isOfWrite: boolean, bytes: number, granted: (claim: AnswerClaim) => void): void {
    const isApart = isOfWrite && bytes <= this.#joinedWrites.bytesMax && !this.budget.hasRoom(bytes, true);
    const claim = (isApart ? this.#joinedWrites : this.budget).open(share);
    claim.takeAll(bytes, () => granted(claim));
  }

  #measure(header: Uint8Array, parts: AnswerParts, done: AnswerCallback): void {
    parts.measure((failure) => {
      if (failure !== undefined) done({ kind: "failed", failure });
      else if (this.#mayJoin(parts, parts.totalBytes, done)) done({ kind: "ok", bytes: header, parts });
    });
  }

  /** Fails the call if its response is too large. */
  #mayJoin(parts: AnswerParts, totalBytes: number, done: AnswerCallback): boolean {
    if (totalBytes <= Math.max(this.wholeBytesMax, this.budget.bytesMax)) return true;
    parts.close();
    // A definite failure would tell the client that it may repeat the write.
    if (parts.isOfWrite)
      done({ kind: "failed", failure: { ...unknownOutcome("internal"), detail: NOT_SENT } });
    else fail(done, "answer-too-large");
    return false;
  }

  #join(header: Uint8Array, parts: AnswerParts, share: Share, done: AnswerCallback): void {
    parts.next((first) => {
      if (first.kind === "lost") return done({ kind: "failed", failure: first.failure });
      if (!this.#mayJoin(parts, first.totalBytes, done)) return;
      this.claimWhole(share, parts.isOfWrite, header.length + first.totalBytes, (claim) =>
        joinParts(header, first, parts, (whole) => {
          if (whole instanceof Uint8Array) return answerHolding(whole, claim, done);
          claim.release();
          done({ kind: "failed", failure: whole });
        }),
      );
    });
  }
}

/** Reads a response into memory that was claimed for it. @param first What the first `parts.next` has given. */
export function joinParts(
  header: Uint8Array,
  first: NextPart,
  parts: AnswerParts,
  done: (whole: Uint8Array | RequestFailure) => void,
): void {
  if (first.kind === "lost") return done(first.failure);
  const whole = new Uint8Array(header.length + first.totalBytes);
  // The next response gets this share of the budget as soon as this one is sent. The garbage collector may come much later.
  lendMemory(whole, (memory) => void memory.transfer(0));
  whole.set(header);
  let { length } = header;
  const add = (part: NextPart): void => {
    if (part.kind === "lost") return done(part.failure);
    whole.set(part.content, length);
    length += part.content.length;
    if (part.isLast) done(whole);
    else parts.next(add);
  };
  add(first);
}
