import { isStaleNotice, type LeaderNotice } from "@quorate/wire";

export type MemberId = LeaderNotice["sender"];
export type Term = LeaderNotice["term"];

/** The leader that one node knows. */
export type LeaderReport = Pick<LeaderNotice, "sender" | "term" | "leader">;

/** A leader and the term in which it leads. */
export interface LeaderTerm {
  readonly member: MemberId;
  readonly term: Term;
}

/** A node's report is discarded after this many requests to which it has not responded. */
const UNANSWERED_MAX = 10;

/**
 * Finds the leader from the views of all nodes.
 *
 * It is the leader named for the highest term, unless a node has seen a later term without a leader (during
 * an election), or the named node itself says that it doesn't lead. A wrong result only costs a refusal: a
 * proposal names its term, and a node accepts it only if it leads that term.
 */
export class LeaderView {
  readonly #reports = new Map<MemberId, LeaderReport & { unanswered: number }>();
  #leader: LeaderTerm | undefined;

  get leader(): LeaderTerm | undefined {
    return this.#leader;
  }

  /** All members whose view is known. */
  get members(): Iterable<MemberId> {
    return this.#reports.keys();
  }

  /** Returns whether the node's last view named the leader. */
  follows(member: MemberId): boolean {
    return this.#leader !== undefined && this.#reports.get(member)?.leader === this.#leader.member;
  }

  /** Adds a node's report. Returns whether the leader or its term changed. */
  learn(report: LeaderReport): boolean {
    if (isStaleNotice(report, this.#reports.get(report.sender))) return false;
    const { sender, term, leader } = report;
    this.#reports.set(sender, { sender, term, leader, unanswered: 0 });
    return this.#update();
  }

  /** Drops the reports that name an unresponsive leader. Only a new notice can name it again. */
  suspect(suspect: LeaderTerm): boolean {
    for (const report of [...this.#reports.values()]) {
      if (report.leader === suspect.member && report.term <= suspect.term) {
        this.#reports.set(report.sender, { ...report, leader: undefined });
      }
    }
    return this.#update();
  }

  /**
   * Counts a request for notices, and drops the reports that are not renewed. After disks were rolled back,
   * the term of a node that is gone may be above every term that the cluster reaches.
   */
  expireReports(): boolean {
    for (const [sender, belief] of this.#reports) {
      belief.unanswered += 1;
      if (belief.unanswered > UNANSWERED_MAX)
        this.#reports.set(sender, { sender, term: 0 as Term, leader: undefined, unanswered: 0 });
    }
    return this.#update();
  }

  #update(): boolean {
    const before = this.#leader;
    this.#leader = this.#findLeader();
    return before?.member !== this.#leader?.member || before?.term !== this.#leader?.term;
  }

  #findLeader(): LeaderTerm | undefined {
    let newest: LeaderTerm | undefined;
    let highestTerm = 0;
    for (const { term, leader } of this.#reports.values()) {
      highestTerm = Math.max(highestTerm, term);
      if (leader !== undefined && (newest === undefined || term > newest.term))
        newest = { member: leader, term };
    }
    if (newest === undefined || newest.term < highestTerm) return undefined;
    const leadersReport = this.#reports.get(newest.member);
    const steppedDown =
      leadersReport !== undefined &&
      leadersReport.term >= newest.term &&
      leadersReport.leader !== newest.member;
    return steppedDown ? undefined : newest;
  }
}
