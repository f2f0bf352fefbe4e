/**
 * Decides when a leader transfers its leadership to a member with a higher priority.
 *
 * Priorities don't affect elections. If they did, through longer timeouts or refused votes, a cluster would
 * wait for a preferred member that is down or behind. Instead any voter can win an election, and the winner
 * later transfers the leadership to a preferred member that has kept up for a while. Each attempt blocks
 * writes briefly and may be in vain: the transfer may fail, or the new leader may lose its majority again. So
 * the attempts back off exponentially.
 */
import type { Instant } from "@quorate/base";
import type { MemberId } from "@quorate/raft";

/** A voter that could take over the leadership, as the leader has observed it. */
export interface TransferCandidate {
  readonly id: MemberId;
  readonly priority: number;
  /** How long the voter has been healthy and caught up with the log, without a restart. */
  readonly stableMs: number;
}

const BACKOFF_MS_MAX = 5 * 60_000;
/** After this long without an attempt, the earlier attempts count as successful, and the backoff is reset. */
const BACKOFF_RESET_MS = 2 * BACKOFF_MS_MAX;

/**
 * Tracks this member's attempts to transfer the leadership, and the backoff between them. The count of
 * attempts is not reset when the term changes.
 */
export class PreferredLeader {
  #attemptCount = 0;
  #lastAttemptAt = -Infinity;

  /**
   * @param stableAfterMs How long the target voter must have kept up with the log before the first attempt.
   */
  constructor(
    private readonly ownPriority: number,
    private readonly stableAfterMs: number,
  ) {}

  /**
   * Returns the voter to which this member must transfer the leadership now, if any. Returning a voter counts
   * as an attempt for the backoff.
   */
  takeTransferTarget(voters: readonly TransferCandidate[], now: Instant): TransferCandidate | undefined {
    const msSinceLastAttempt = now - this.#lastAttemptAt;
    if (msSinceLastAttempt >= BACKOFF_RESET_MS) this.#attemptCount = 0;
    const backoffMs = this.#computeBackoffMs();
    const [transferTarget] = voters
      .filter(
        ({ priority, stableMs }) =>
          priority > this.ownPriority && Math.min(stableMs, msSinceLastAttempt) > backoffMs,
      )
      .sort((a, b) => b.priority - a.priority);
    if (transferTarget === undefined) return undefined;
    this.#attemptCount += 1;
    this.#lastAttemptAt = now;
    return transferTarget;
  }

  #computeBackoffMs(): number {
    if (this.#attemptCount === 0 && this.ownPriority === 0) return 0;
    return Math.min(this.stableAfterMs * 2 ** this.#attemptCount, BACKOFF_MS_MAX);
  }
}
