import type { Clock, Instant } from "@quorate/base";
import type { MemberId } from "./leader-view";
import { NODE_ANSWER_MS, type NodeQueries } from "./node-queries";

/**
 * The members that may hang. A member gets on this list when it leaves a read unanswered or loses its leadership. It stays there until it
 * answers a request for its status. All readers share the list, so that each needn't find out with a client's read.
 */
export class SilentMembers {
  /** When each was last asked. */
  readonly #askedAt = new Map<MemberId, Instant>();

  constructor(
    private readonly queries: Pick<NodeQueries, "status">,
    private readonly clock: Clock,
  ) {}

  add(member: MemberId): void {
    if (!this.#askedAt.has(member)) this.#ask(member);
  }

  /** Also asks a silent member again. */
  has(member: MemberId): boolean {
    const askedAt = this.#askedAt.get(member);
    if (askedAt !== undefined && this.clock.now() - askedAt >= NODE_ANSWER_MS) this.#ask(member);
    return askedAt !== undefined;
  }

  #ask(member: MemberId): void {
    this.#askedAt.set(member, this.clock.now());
    this.queries.status(member, NODE_ANSWER_MS, (status) => {
      if (status !== undefined) this.#askedAt.delete(member);
    });
  }
}
