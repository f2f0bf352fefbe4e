import type { MemberId } from "./leader-view";
import { NODE_ANSWER_MS, type NodeQueries } from "./node-queries";

/**
 * The members that have left a read unanswered, and have not answered a question for their status since. All readers share it. Otherwise
 * each would find out with a client's read, again and again, that a member hangs.
 */
export class SilentMembers {
  /** True while a question is under way. */
  readonly #isAsked = new Map<MemberId, boolean>();

  constructor(private readonly queries: Pick<NodeQueries, "status">) {}

  add(member: MemberId): void {
    if (!this.#isAsked.has(member)) this.#ask(member);
  }

  /** Also asks a silent member again. */
  has(member: MemberId): boolean {
    if (this.#isAsked.get(member) === false) this.#ask(member);
    return this.#isAsked.has(member);
  }

  #ask(member: MemberId): void {
    this.#isAsked.set(member, true);
    this.queries.status(member, NODE_ANSWER_MS, (status) => {
      if (status === undefined) this.#isAsked.set(member, false);
      else this.#isAsked.delete(member);
    });
  }
}
