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
  /**
   * The latest report of each node. `unanswered` counts the requests for a new notice that the node has
   * ignored since.
   */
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
   * Called each time the gateway asks the nodes who leads. Discards the report of any node that has ignored
   * too many of these requests, and returns whether the leader changed.
   *
   * Old reports must expire. If the cluster's disks are rolled back, the report of a node that has left may
   * keep a higher term than the cluster will ever reach. That report would hide the real leader.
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
    const leadersOwnReport = this.#reports.get(newestLeader.member);
    const hasSteppedDown =
      leadersOwnReport !== undefined &&
      leadersOwnReport.term >= newestLeader.term &&
      leadersOwnReport.leader !== newestLeader.member;
    return hasSteppedDown ? undefined : newestLeader;
  }
}
