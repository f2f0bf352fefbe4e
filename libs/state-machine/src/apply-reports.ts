/** A member's report in the log about an entry that it can't apply. */
export interface ApplyReport {
  /** The index of the entry. */
  readonly index: number;
  /** The reporting member, or {@link OPERATOR} if an operator decides for the members that don't respond. */
  readonly memberId: bigint;
  /** Rises with each report of a member, also after restarts, so that a delayed older report is ignored. */
  readonly attempt: number;
  /**
   * Positions of the failing requests in the entry. Empty: the member withdraws its last report and tries
   * again.
   */
  readonly failing: readonly number[];
  /**
   * The member lost the end of its state and may have applied the entry before. Then only an operator can
   * decide.
   */
  readonly mayHaveApplied: boolean;
}

/** The member id in an operator's report. No member has this id. */
export const OPERATOR = 0n;

/**
 * Decides which requests of an entry are void, from the reports after that entry in the log.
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
  readonly #attempts = new Map<bigint, number>();
  readonly #voided = new Set<number>();
  #rounds = 0;

  /** @param members All voters and learners at that entry. */
  constructor(private readonly members: readonly bigint[]) {}

  /** Positions of the void requests. */
  get voided(): ReadonlySet<number> {
    return this.#voided;
  }

  /** The number of decisions so far. */
  get rounds(): number {
    return this.#rounds;
  }

  /** Returns the attempt number of a member's last report in the log, or 0 if there is none. */
  lastAttempt(memberId: bigint): number {
    return this.#attempts.get(memberId) ?? 0;
  }

  /** Adds the next report from the log. It must be about this entry. */
  add(report: ApplyReport): void {
    const { memberId, attempt, failing } = report;
    if (memberId === OPERATOR) return this.#decide();
    if (!this.members.includes(memberId) || attempt <= this.lastAttempt(memberId)) return;
    this.#attempts.set(memberId, attempt);
    if (failing.length === 0) this.#reports.delete(memberId);
    else this.#reports.set(memberId, report);
    const isCertain = [...this.#reports.values()].every(({ mayHaveApplied }) => !mayHaveApplied);
    if (isCertain && this.#reports.size === this.members.length) this.#decide();
  }

  #decide(): void {
    if (this.#reports.size === 0) return;
    for (const { failing } of this.#reports.values())
      for (const position of failing) this.#voided.add(position);
    this.#reports.clear();
    this.#rounds += 1;
  }
}
