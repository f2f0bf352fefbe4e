import type { MemberId } from "@quorate/raft";
import {
  ApplyReports,
  type ApplyReport,
  type CommittedEntry,
  type MembershipChange,
} from "@quorate/state-machine";

/** The kinds of membership change that leave the set of voters unchanged. */
const KINDS_THAT_KEEP_VOTERS: readonly MembershipChange["kind"][] = ["publish", "raise-version", "update"];

/**
 * An entry that this member can't apply. The member reads the following entries, to find the decision on it.
 *
 * Nothing is decided before this member's own report is in the log. Reports before that one may come from an
 * earlier start.
 */
export class HeldEntry {
  readonly #reports: ApplyReports;
  /** The number of decisions before this member's report. */
  #decisionsBeforeReport: number | undefined;
  #readUpTo: number;
  #voterChanges = 0;

  constructor(
    /** This member's report, which must get into the log. */
    readonly report: ApplyReport,
    members: readonly MemberId[],
  ) {
    this.#reports = new ApplyReports(members);
    this.#readUpTo = report.index - 1;
  }

  /**
   * How far this member has read ahead: the index of the last entry read, and how many entries from the held
   * one up to it change the voters.
   */
  get readAhead(): { readonly readUpTo: number; readonly changes: number } {
    return { readUpTo: this.#readUpTo, changes: this.#voterChanges };
  }

  /** Whether the report is in the log. */
  get isReported(): boolean {
    return this.#decisionsBeforeReport !== undefined;
  }

  /** The requests to leave out when the entry is tried again. `undefined` while there is no decision. */
  get decision(): ReadonlySet<number> | undefined {
    if (this.#decisionsBeforeReport === undefined) return undefined;
    const withdrawsReport = this.report.failing.length === 0;
    return withdrawsReport || this.#reports.rounds > this.#decisionsBeforeReport
      ? this.#reports.voided
      : undefined;
  }

  /** Reads the next entry of the log. The first one is the held entry itself. */
  read({ index, commands }: CommittedEntry): void {
    this.#readUpTo = index;
    for (const command of commands) {
      if (this.decision !== undefined) return;
      if (command.kind === "membership" && !KINDS_THAT_KEEP_VOTERS.includes(command.request.change.kind))
        this.#voterChanges += 1;
      if (command.kind === "apply-report" && command.request.index === this.report.index)
        this.#addReport(command.request);
    }
  }

  #addReport(report: ApplyReport): void {
    const { memberId, attempt } = this.report;
    if (report.memberId === memberId && report.attempt === attempt)
      this.#decisionsBeforeReport ??= this.#reports.rounds;
    this.#reports.add(report);
  }
}
