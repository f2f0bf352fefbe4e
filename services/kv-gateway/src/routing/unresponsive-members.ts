import type { Clock, Instant } from "@quorate/base";
import type { MemberId } from "./leader-view";
import { NODE_TIMEOUT_MS, type NodeQueries } from "./node-queries";

/**
 * The set of members that may be hanging. A member is added when it leaves a read unanswered or loses its
 * leadership, and is removed when it responds to a status probe. All readers share the set, so that each
 * reader doesn't have to lose a client's read to find out.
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

  /**
   * Whether the member counts as unresponsive. As a side effect, an unresponsive member is probed again if
   * its last probe has timed out.
   */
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
