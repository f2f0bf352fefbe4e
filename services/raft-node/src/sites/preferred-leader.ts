/**
 * Decides when a leader transfers its leadership to a member with a higher priority.
 *
 * Priorities could change the election itself, as longer timeouts or refused votes. Then a cluster would wait
 * for a preferred member that is down or behind. So any voter can win an election, and the winner transfers
 * the leadership afterwards, to a member that has kept up for a while. Each attempt blocks writes for a
 * moment, and may be in vain: the transfer may fail, or the new leader may lose its majority again. So each
 * further attempt waits twice as long.
 */
import type { Instant } from "@quorate/base";
import type { MemberId } from "@quorate/raft";

/** A voter that could take over the leadership, as the leader has observed it. */
export interface TransferCandidate {
  readonly id: MemberId;
  readonly priority: number;
  /** How long it has been healthy and kept up, without a restart. */
  readonly stableMs: number;
}

const BACKOFF_MS_MAX = 5 * 60_000;
/** After this long without an attempt, the earlier attempts count as successful, and the backoff is reset. */
const BACKOFF_RESET_MS = 2 * BACKOFF_MS_MAX;

/**
 * Tracks one member's attempts to transfer the leadership, and their backoff. The attempts count across its
 * terms.
 */
export class PreferredLeader {
  #attempts = 0;
  #attemptedAt = -Infinity;

  /** @param stableAfterMs How long a successor must have kept up before the first attempt. */
  constructor(
    private readonly ownPriority: number,
    private readonly stableAfterMs: number,
  ) {}

  /**
   * Returns the voter to which this member must transfer the leadership now, if there is one. That counts as
   * an attempt.
   */
  takeTransferTarget(voters: readonly TransferCandidate[], now: Instant): TransferCandidate | undefined {
    const sinceMs = now - this.#attemptedAt;
    if (sinceMs >= BACKOFF_RESET_MS) this.#attempts = 0;
    const waitMs = this.#waitMs();
    const [successor] = voters
      .filter(({ priority, stableMs }) => priority > this.ownPriority && Math.min(stableMs, sinceMs) > waitMs)
      .sort((a, b) => b.priority - a.priority);
    if (successor === undefined) return undefined;
    this.#attempts += 1;
    this.#attemptedAt = now;
    return successor;
  }

  #waitMs(): number {
    if (this.#attempts === 0 && this.ownPriority === 0) return 0;
    return Math.min(this.stableAfterMs * 2 ** this.#attempts, BACKOFF_MS_MAX);
  }
}
