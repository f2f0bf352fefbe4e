import { isLateNotice, type LeaderNotice } from "@quorate/wire";

export type MemberId = LeaderNotice["sender"];
export type Term = LeaderNotice["term"];

/** The leader that one node knows. */
export type LeaderReport = Pick<LeaderNotice, "sender" | "term" | "leader">;

export interface LeaderAt {
  readonly member: MemberId;
  readonly term: Term;
}

/** The view of a node counts no longer after this many requests that it has not answered. */
const UNANSWERED_MAX = 10;

/**
 * Finds the leader from the views of all nodes.
 *
 * It is the leader named for the highest term, unless a node has seen a later term without a leader (during an election), or
 * the named node itself says that it doesn't lead. A wrong result only costs a refusal: a proposal names its term, and a node
 * accepts it only if it leads that term.
 */
export class LeaderView {
  readonly #beliefs = new Map<MemberId, LeaderReport & { unanswered: number }>();
  #leader: LeaderAt | undefined;

  get leader(): LeaderAt | undefined {
    return this.#leader;
  }

  /** All members whose view is known. */
  get members(): Iterable<MemberId> {
    return this.#beliefs.keys();
  }

  /** Returns whether the node's last view named the leader. */
  follows(member: MemberId): boolean {
    return this.#leader !== undefined && this.#beliefs.get(member)?.leader === this.#leader.member;
  }

  /** @returns Whether the leader or its term changed. */
  learn(belief: LeaderReport): boolean {
    if (isLateNotice(belief, this.#beliefs.get(belief.sender))) return false;
    const { sender, term, leader } = belief;
    this.#beliefs.set(sender, { sender, term, leader, unanswered: 0 });
    return this.#update();
  }

  /** Drops the views that name `suspect`, which doesn't answer. Only a new notice can name it again. */
  doubt(suspect: LeaderAt): boolean {
    for (const belief of [...this.#beliefs.values()]) {
      if (belief.leader === suspect.member && belief.term <= suspect.term) {
        this.#beliefs.set(belief.sender, { ...belief, leader: undefined });
      }
    }
    return this.#update();
  }

  /**
   * Counts a request for notices, and drops the views that are not renewed. After disks have gone back in time, the term of a node that is
   * gone may be above all that the cluster reaches.
   */
  age(): boolean {
    for (const [sender, belief] of this.#beliefs)
      if ((belief.unanswered += 1) > UNANSWERED_MAX)
        this.#beliefs.set(sender, { sender, term: 0 as Term, leader: undefined, unanswered: 0 });
    return this.#update();
  }

  #update(): boolean {
    const before = this.#leader;
    this.#leader = this.#newest();
    return before?.member !== this.#leader?.member || before?.term !== this.#leader?.term;
  }

  #newest(): LeaderAt | undefined {
    let newest: LeaderAt | undefined;
    let highestTerm = 0;
    for (const { term, leader } of this.#beliefs.values()) {
      highestTerm = Math.max(highestTerm, term);
      if (leader !== undefined && (newest === undefined || term > newest.term))
        newest = { member: leader, term };
    }
    if (newest === undefined || newest.term < highestTerm) return undefined;
    const own = this.#beliefs.get(newest.member);
    const steppedDown = own !== undefined && own.term >= newest.term && own.leader !== newest.member;
    return steppedDown ? undefined : newest;
  }
}
