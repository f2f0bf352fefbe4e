import type { Share } from "@quorate/protocol";
import { AnswerBudget, connectionOf, type AnswerClaim } from "./answer-budget";

/** The memory of one answer whose parts are on their way: those that are asked for in advance, here and at the member. */
export const FETCHING_BYTES = 4 * 1024 * 1024;

/** Lets answers whose parts are passed on take turns. One connection gets half of the places at most, because it may read slowly. */
export class PassingAnswers {
  readonly #all: AnswerBudget;
  readonly #byConnection = new Map<string, AnswerBudget>();

  constructor(private readonly bytesMax: number) {
    this.#all = new AnswerBudget({ bytesMax });
  }

  /** True if a response waits for others. */
  get hasWaiting(): boolean {
    return this.#all.hasWaiting;
  }

  /** @param admitted Called once, possibly at once. The place must be released. */
  enter(share: Share, admitted: (place: Pick<AnswerClaim, "release">) => void): void {
    const connection = connectionOf(share);
    const own = this.#byConnection.getOrInsertComputed(
      connection,
      () => new AnswerBudget({ bytesMax: this.bytesMax / 2 }),
    );
    const ofConnection = own.open(share);
    const ofAll = this.#all.open(share);
    const release = (): void => {
      ofAll.release();
      ofConnection.release();
      if (own.held === 0 && this.#byConnection.get(connection) === own) this.#byConnection.delete(connection);
    };
    ofConnection.takeAll(FETCHING_BYTES, () => ofAll.takeAll(FETCHING_BYTES, () => admitted({ release })));
  }
}
