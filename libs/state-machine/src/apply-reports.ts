/** A report, written to the Raft log, in which a member states that it can't apply an entry. */
export interface ApplyReport {
  /** The index of the entry that can't be applied. */
  readonly index: number;
  /**
   * The reporting member, or {@link OPERATOR_MEMBER_ID} if an operator decides for the members that don't
   * respond.
   */
  readonly memberId: bigint;
  /**
   * A sequence number that rises with each report of a member, even across restarts. A report that arrives
   * after one with a higher number is ignored.
   */
  readonly attempt: number;
  /**
   * The positions, within the entry, of the requests that fail to apply. An empty list withdraws the member's
   * last report, because the member is trying to apply the entry again.
   */
  readonly failing: readonly number[];
  /**
   * True if the member has lost the newest part of its state, and so may have applied the entry earlier. Then
   * only an operator can decide to skip the failing requests.
   */
  readonly mayHaveApplied: boolean;
}

/** The member id in an operator's report. No member has this id. */
export const OPERATOR_MEMBER_ID = 0n;

/**
 * Decides which requests of an unappliable entry are void (skipped by all members), from the members' reports
 * that follow the entry in the log.
 *
 * A request is void only after every member has reported that it can't apply the entry. A member that has
 * applied the entry never reports it. If the member has lost the end of its state, it can't know, and sets
 * `mayHaveApplied`. So a request that may have been acknowledged is never discarded without an operator.
 *
 * All members read the same log and reach the same decision. If the rest of the entry still fails, members
 * report again in a new round.
 */
export class ApplyReports {
  readonly #reports = new Map<bigint, ApplyReport>();
  readonly #lastAttemptByMember = new Map<bigint, number>();
  readonly #voidedPositions = new Set<number>();
  #decisionCount = 0;

  /** @param members All voters and learners at that entry. */
  constructor(private readonly members: readonly bigint[]) {}

  /** The positions, within the entry, of the requests that all members skip. */
  get voided(): ReadonlySet<number> {
    return this.#voidedPositions;
  }

  /** How often requests of this entry have been declared void so far. */
  get rounds(): number {
    return this.#decisionCount;
  }

  /** Returns the attempt number of a member's last report in the log, or 0 if there is none. */
  lastAttempt(memberId: bigint): number {
    return this.#lastAttemptByMember.get(memberId) ?? 0;
  }

  /** Adds the next report from the log. The report must be about the entry that this object tracks. */
  add(report: ApplyReport): void {
    const { memberId, attempt, failing } = report;
    if (memberId === OPERATOR_MEMBER_ID) return this.#voidFailingRequests();
    if (!this.members.includes(memberId) || attempt <= this.lastAttempt(memberId)) return;
    this.#lastAttemptByMember.set(memberId, attempt);
    if (failing.length === 0) this.#reports.delete(memberId);
    else this.#reports.set(memberId, report);
    const noMemberMayHaveApplied = [...this.#reports.values()].every(({ mayHaveApplied }) => !mayHaveApplied);
    if (noMemberMayHaveApplied && this.#reports.size === this.members.length) this.#voidFailingRequests();
  }

  #voidFailingRequests(): void {
    if (this.#reports.size === 0) return;
    for (const { failing } of this.#reports.values())
      for (const position of failing) this.#voidedPositions.add(position);
    this.#reports.clear();
    this.#decisionCount += 1;
  }
}
