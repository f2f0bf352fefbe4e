import type { Share } from "@quorate/protocol";
import type { AnswerParts } from "../call/answer-parts";
import { fail, type AnswerCallback, type CallContext } from "../call/api-method";
import { unknownOutcome } from "../call/request-failure";
import { shareOf } from "../call/shares";
import { AnswerBudget, answerHolding, type AnswerClaim } from "./answer-budget";
import { FETCHING_BYTES, PassingAnswers } from "./passing-answers";

/** The answers that may be fetched for joining at once. */
const JOINED_MAX = 8;

const NOT_SENT =
  "the request was carried out, but this member has no memory for the values that it returns: read them at the revision before. " +
  "Use gRPC for such requests, or raise --memory-limit";

/**
 * Lets answers in parts take turns for memory. A member reads an answer only when its parts are fetched, so one that waits costs little.
 * It waits as long as needed, because it may belong to a write that has taken effect.
 *
 * Clients that read lists slowly may hold all of `budget`. So parts that are passed on have memory of their own, and so have the answers
 * to writes.
 */
export class LargeAnswerDelivery {
  /**
   * Only the first part tells how much memory a whole answer needs. If first parts shared a budget with whole answers, they could fill it
   * and wait for ever.
   */
  readonly #joining = new AnswerBudget({ bytesMax: JOINED_MAX * FETCHING_BYTES });
  readonly #passingReads: PassingAnswers;
  readonly #passingWrites: PassingAnswers;
  readonly #joinedWrites: AnswerBudget;

  /** @param wholeBytesMax An answer up to this size is joined even if it exceeds the budget. */
  constructor(
    private readonly budget: AnswerBudget,
    private readonly wholeBytesMax: number,
  ) {
    this.#passingReads = new PassingAnswers(budget.bytesMax / 2);
    this.#passingWrites = new PassingAnswers(budget.bytesMax / 4);
    this.#joinedWrites = new AnswerBudget({ bytesMax: budget.bytesMax / 4 });
  }

  /** True if an answer waits for the memory of others. */
  get hasWaiting(): boolean {
    return [this.budget, this.#passingReads, this.#passingWrites, this.#joinedWrites].some(
      ({ hasWaiting }) => hasWaiting,
    );
  }

  /** Passes the parts on if the caller takes parts, and joins them otherwise. @param borrowed The beginning of the answer. */
  deliver(borrowed: Uint8Array, parts: AnswerParts, context: CallContext, done: AnswerCallback): void {
    const header = new Uint8Array(borrowed);
    // Parts that were passed on are garbage, which must be collected as fast as they come.
    parts.counters.push((bytes) => void this.budget.noteArrival(bytes));
    const share = shareOf(context);
    if (context.takesParts === true) {
      const passing = parts.isOfWrite ? this.#passingWrites : this.#passingReads;
      return passing.enter(share, (place) => answerHolding(header, place, done, parts));
    }
    const turn = this.#joining.open(share);
    turn.takeAll(FETCHING_BYTES, () =>
      this.#join(header, parts, share, (outcome) => {
        done(outcome);
        turn.release();
      }),
    );
  }

  #join(header: Uint8Array, parts: AnswerParts, share: Share, done: AnswerCallback): void {
    let claim: AnswerClaim | undefined;
    let whole = header;
    let { length } = header;
    const next = (): void =>
      parts.next((part) => {
        if (part.kind === "lost") {
          claim?.release();
          return done({ kind: "failed", failure: part.failure });
        }
        const add = (): void => {
          whole.set(part.content, length);
          length += part.content.length;
          if (part.isLast) answerHolding(whole, claim!, done);
          else next();
        };
        if (whole !== header) return add();
        if (part.totalBytes > Math.max(this.wholeBytesMax, this.budget.bytesMax)) {
          parts.close();
          if (!parts.isOfWrite) return fail(done, "answer-too-large");
          // A definite failure would tell the client that it may repeat the write.
          return done({ kind: "failed", failure: { ...unknownOutcome("internal"), detail: NOT_SENT } });
        }
        const bytes = header.length + part.totalBytes;
        const isApart =
          parts.isOfWrite && bytes <= this.#joinedWrites.bytesMax && !this.budget.hasRoom(bytes, true);
        claim = (isApart ? this.#joinedWrites : this.budget).open(share);
        claim.takeAll(bytes, () => {
          whole = new Uint8Array(bytes);
          whole.set(header);
          add();
        });
      });
    next();
  }
}
