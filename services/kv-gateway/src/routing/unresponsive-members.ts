import type { Clock, Instant } from "@quorate/base";
import type { MemberId } from "./leader-view";
import { NODE_TIMEOUT_MS, type NodeQueries } from "./node-queries";

/**
 * The members that may hang. A member gets on this list when it leaves a read unanswered or loses its
 * leadership. It stays there until it responds to a status probe. All readers share the list, so that each
 * needn't find out with a client's read.
 */
export class UnresponsiveMembers {
  /** When each member was last probed. */
  readonly #probedAt = new Map<MemberId, Instant>();

  constructor(
    private readonly queries: Pick<NodeQueries, "status">,
    private readonly clock: Clock,
  ) {}

  add(member: MemberId): void {
    if (!this.#probedAt.has(member)) this.#probe(member);
  }

  /** Whether the member is unresponsive. If so, it is also probed again when that is due. */
  has(member: MemberId): boolean {
    const probedAt = this.#probedAt.get(member);
    if (probedAt !== undefined && this.clock.now() - probedAt >= NODE_TIMEOUT_MS) this.#probe(member);
    return probedAt !== undefined;
  }

  #probe(member: MemberId): void {
    this.#probedAt.set(member, this.clock.now());
    this.queries.status(member, NODE_TIMEOUT_MS, (status) => {
      if (status !== undefined) this.#probedAt.delete(member);
    });
  }
}
