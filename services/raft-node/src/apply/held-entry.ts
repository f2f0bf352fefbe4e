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
 * An entry that this member can't apply. The member reads the following log entries, to find the decision on
 * which of the entry's requests all members skip.
 *
 * No decision counts until this member's own failure report is in the log. Earlier reports may come from a
 * previous start of this member.
 */
export class HeldEntry {
  readonly #reports: ApplyReports;
  /**
   * How many decisions on the entry the log held before this member's failure report. `undefined` until that
   * report is read.
   */
  #decisionsBeforeReport: number | undefined;
  #readUpTo: number;
  #voterChanges = 0;

  constructor(
    /** This member's report that the entry fails. The report must be appended to the Raft log. */
    readonly report: ApplyReport,
    members: readonly MemberId[],
  ) {
    this.#reports = new ApplyReports(members);
    this.#readUpTo = report.index - 1;
  }

  /**
   * How far this member has read the log without applying it. `readUpTo` is the last index read. `changes`
   * counts the entries that change the voters, from the failed entry up to that index.
   */
  get readAhead(): { readonly readUpTo: number; readonly changes: number } {
    return { readUpTo: this.#readUpTo, changes: this.#voterChanges };
  }

  /** Whether this member's failure report is in the Raft log. */
  get isReported(): boolean {
    return this.#decisionsBeforeReport !== undefined;
  }

  /** The requests to leave out when the entry is tried again. `undefined` while there is no decision. */
  get voidedPositions(): ReadonlySet<number> | undefined {
    if (this.#decisionsBeforeReport === undefined) return undefined;
    const withdrawsReport = this.report.failing.length === 0;
    return withdrawsReport || this.#reports.rounds > this.#decisionsBeforeReport
      ? this.#reports.voided
      : undefined;
  }

  /** Reads the next log entry without applying it. The first call gets the failed entry itself. */
  read({ index, commands }: CommittedEntry): void {
    this.#readUpTo = index;
    for (const command of commands) {
      if (this.voidedPositions !== undefined) return;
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
