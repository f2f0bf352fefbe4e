import { isStaleNotice, type LeaderNotice } from "@quorate/wire";

export type MemberId = LeaderNotice["sender"];
export type Term = LeaderNotice["term"];

/** One node's report of its term and of the leader that it knows. */
export type LeaderReport = Pick<LeaderNotice, "sender" | "term" | "leader">;

/** A leader and the term in which it leads. */
export interface LeaderTerm {
  readonly member: MemberId;
  readonly term: Term;
}

/** A node's leader report is discarded after the node has ignored this many requests for a new notice. */
const UNANSWERED_REQUESTS_MAX = 10;

/**
 * Determines the current leader from the reports of all nodes.
 *
 * The result is the leader that is reported for the highest term. There is no leader if a node has seen a
 * later term without a leader (during an election), or if the reported leader itself says that it doesn't
 * lead. A wrong result only causes a refused proposal, because a proposal names its term and a node accepts
 * it only as the leader of that term.
 */
export class LeaderView {
  readonly #reports = new Map<MemberId, LeaderReport & { unanswered: number }>();
  #leader: LeaderTerm | undefined;

  get leader(): LeaderTerm | undefined {
    return this.#leader;
  }

  /** All members that have reported their view of the leader. */
  get members(): Iterable<MemberId> {
    return this.#reports.keys();
  }

  /** Returns whether this member's last report named the current leader. */
  follows(member: MemberId): boolean {
    return this.#leader !== undefined && this.#reports.get(member)?.leader === this.#leader.member;
  }

  /** Adds a node's report. Returns whether the leader or its term changed. */
  learn(report: LeaderReport): boolean {
    if (isStaleNotice(report, this.#reports.get(report.sender))) return false;
    const { sender, term, leader } = report;
    this.#reports.set(sender, { sender, term, leader, unanswered: 0 });
    return this.#updateLeader();
  }

  /**
   * Clears an unresponsive leader from all reports, so that only a new notice can name that leader again.
   * Returns whether the current leader changed.
   */
  suspect(suspectedLeader: LeaderTerm): boolean {
    for (const report of [...this.#reports.values()]) {
      if (report.leader === suspectedLeader.member && report.term <= suspectedLeader.term) {
        this.#reports.set(report.sender, { ...report, leader: undefined });
      }
    }
    return this.#updateLeader();
  }

  /**
   * Called for each request for leader notices. Discards the report of any node that has ignored too many
   * requests, and returns whether the leader changed. Old reports must expire, because after a disk rollback
   * a departed node's term may be higher than any term that the cluster will reach.
   */
  expireReports(): boolean {
    for (const [sender, report] of this.#reports) {
      report.unanswered += 1;
      if (report.unanswered > UNANSWERED_REQUESTS_MAX)
        this.#reports.set(sender, { sender, term: 0 as Term, leader: undefined, unanswered: 0 });
    }
    return this.#updateLeader();
  }

  #updateLeader(): boolean {
    const previousLeader = this.#leader;
    this.#leader = this.#findLeader();
    return previousLeader?.member !== this.#leader?.member || previousLeader?.term !== this.#leader?.term;
  }

  #findLeader(): LeaderTerm | undefined {
    let newestLeader: LeaderTerm | undefined;
    let highestTerm = 0;
    for (const { term, leader } of this.#reports.values()) {
      highestTerm = Math.max(highestTerm, term);
      if (leader !== undefined && (newestLeader === undefined || term > newestLeader.term))
        newestLeader = { member: leader, term };
    }
    if (newestLeader === undefined || newestLeader.term < highestTerm) return undefined;
    const leadersReport = this.#reports.get(newestLeader.member);
    const hasSteppedDown =
      leadersReport !== undefined &&
      leadersReport.term >= newestLeader.term &&
      leadersReport.leader !== newestLeader.member;
    return hasSteppedDown ? undefined : newestLeader;
  }
}
