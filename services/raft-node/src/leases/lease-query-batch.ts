import type { LogIndex } from "@quorate/raft";
import type { AnswerAs, LeaseQuery, RefusalReason, Result } from "@quorate/wire";
import type { Requester, LeadershipView } from "../messages/raft-messages";
import { answerWith, refusal } from "../messages/node-answers";

/** A gateway's queries about leases, which get one common answer. */
export class LeaseQueryBatch {
  readonly #results: Result[];
  #missing: number;
  /** The index that must be applied before the response. `undefined` until a quorum has confirmed the leadership. */
  index: LogIndex | undefined;

  constructor(
    readonly queries: readonly LeaseQuery[],
    readonly arrivedAt: number,
    private readonly requester: Requester,
  ) {
    this.#results = new Array<Result>(queries.length);
    this.#missing = queries.length;
  }

  /** The member id for the header of the response. */
  get answerAs(): AnswerAs {
    return this.requester.answerAs;
  }

  /** Sets the result of one query. @returns Whether it was the last one, so that the response was sent. */
  settle(at: number, result: Result): boolean {
    this.#results[at] = result;
    this.#missing -= 1;
    if (this.#missing > 0) return false;
    this.requester.span?.end(undefined);
    this.requester.answer(answerWith(this.#results));
    return true;
  }

  /** Refuses all queries. The gateway may send them again. */
  refuse(reason: RefusalReason, view: LeadershipView): void {
    this.requester.span?.end(`refused: ${reason}`);
    this.requester.answer(refusal(reason, view));
  }
}

/** A query that waits for an entry of the log. */
export interface LeaseWaiter {
  readonly batch: LeaseQueryBatch;
  readonly at: number;
}
