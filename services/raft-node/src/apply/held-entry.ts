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
  readonly #failureReports: ApplyReports;
  /**
   * How many decisions to skip requests of this entry precede this member's failure report in the log.
   * `undefined` until that report is read.
   */
  #decisionsBeforeReport: number | undefined;
  #lastIndexRead: number;
  #voterChangeCount = 0;

  constructor(
    /** This member's report that the entry fails. The report must be appended to the Raft log. */
    readonly report: ApplyReport,
    members: readonly MemberId[],
  ) {
    this.#failureReports = new ApplyReports(members);
    this.#lastIndexRead = report.index - 1;
  }

  /**
   * How far this member has read the log without applying it. `readUpTo` is the last index read. `changes`
   * counts the entries that change the voters, from the failed entry up to that index.
   */
  get readAhead(): { readonly readUpTo: number; readonly changes: number } {
    return { readUpTo: this.#lastIndexRead, changes: this.#voterChangeCount };
  }

  /** Whether this member's failure report is in the Raft log. */
  get isReported(): boolean {
    return this.#decisionsBeforeReport !== undefined;
  }

  /**
   * The requests to skip when the entry is tried again, as indexes into its commands. `undefined` while the
   * log has no decision.
   */
  get voidedPositions(): ReadonlySet<number> | undefined {
    if (this.#decisionsBeforeReport === undefined) return undefined;
    const withdrawsReport = this.report.failing.length === 0;
    return withdrawsReport || this.#failureReports.rounds > this.#decisionsBeforeReport
      ? this.#failureReports.voided
      : undefined;
  }

  /** Reads the next log entry without applying it. The first call gets the failed entry itself. */
  read({ index, commands }: CommittedEntry): void {
    this.#lastIndexRead = index;
    for (const command of commands) {
      if (this.voidedPositions !== undefined) return;
      if (command.kind === "membership" && !KINDS_THAT_KEEP_VOTERS.includes(command.request.change.kind))
        this.#voterChangeCount += 1;
      if (command.kind === "apply-report" && command.request.index === this.report.index)
        this.#addReport(command.request);
    }
  }

  #addReport(report: ApplyReport): void {
    const { memberId, attempt } = this.report;
    if (report.memberId === memberId && report.attempt === attempt)
      this.#decisionsBeforeReport ??= this.#failureReports.rounds;
    this.#failureReports.add(report);
  }
}
