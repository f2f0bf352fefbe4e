import type { LogIndex } from "@quorate/raft";
import type { RespondAs, LeaseQuery, RefusalReason, Result } from "@quorate/wire";
import type { Requester, LeadershipView } from "../messages/raft-messages";
import { encodeResults, encodeRefusalResponse } from "../messages/node-responses";

/** A gateway's queries about leases, which get one common response. */
export class LeaseQueryBatch {
  readonly #results: Result[];
  #missingResultCount: number;
  /**
   * The read index: the log index that must be applied before the queries are answered. `undefined` until a
   * quorum has confirmed the leadership.
   */
  index: LogIndex | undefined;

  constructor(
    readonly queries: readonly LeaseQuery[],
    readonly arrivedAt: number,
    private readonly requester: Requester,
  ) {
    this.#results = new Array<Result>(queries.length);
    this.#missingResultCount = queries.length;
  }

  /** The member id for the header of the response. */
  get answerAs(): RespondAs {
    return this.requester.answerAs;
  }

  /**
   * Sets the result of one query.
   *
   * @returns True if this was the last missing result, in which case the response was sent.
   */
  settle(position: number, result: Result): boolean {
    this.#results[position] = result;
    this.#missingResultCount -= 1;
    if (this.#missingResultCount > 0) return false;
    this.requester.span?.end(undefined);
    this.requester.respond(encodeResults(this.#results));
    return true;
  }

  /** Refuses all queries. The gateway may send them again. */
  refuse(reason: RefusalReason, view: LeadershipView): void {
    this.requester.span?.end(`refused: ${reason}`);
    this.requester.respond(encodeRefusalResponse(reason, view));
  }
}

/** Identifies one lease query within its batch, while the query waits for its result. */
export interface LeaseWaiter {
  readonly batch: LeaseQueryBatch;
  /** The index of the query in `batch.queries`. */
  readonly position: number;
}
