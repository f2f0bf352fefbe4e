/**
 * Decides when a leader hands over to a member with a higher priority.
 *
 * Priorities could change the election itself, as longer timeouts or refused votes. Then a cluster would wait for a preferred member that
 * is down or behind. So any voter wins an election as before, and the winner hands over afterwards, to a member that has kept up for a
 * while. Each attempt holds writes for a moment, and may be in vain: the transfer may fail, or the new leader may lose its majority again.
 * So each further attempt waits twice as long.
 */
import type { Instant } from "@quorate/base";
import type { MemberId } from "@quorate/raft";

/** Another voter, as the leader has found it. */
export interface Successor {
  readonly id: MemberId;
  readonly priority: number;
  /** How long it has been healthy and kept up, without a restart. */
  readonly stableMs: number;
}

const WAIT_MS_MAX = 5 * 60_000;
/** Attempts that were followed by so long a time without another one have worked. */
const FORGIVEN_MS = 2 * WAIT_MS_MAX;

/** The attempts of one member to hand over. They count across its terms. */
export class PreferredLeader {
  #attempts = 0;
  #attemptedAt = -Infinity;

  /** @param stableAfterMs How long a successor must have kept up before the first attempt. */
  constructor(
    private readonly ownPriority: number,
    private readonly stableAfterMs: number,
  ) {}

  /** Returns the voter to which this member must hand over now, if there is one. That counts as an attempt. */
  takeSuccessor(voters: readonly Successor[], now: Instant): Successor | undefined {
    const sinceMs = now - this.#attemptedAt;
    if (sinceMs >= FORGIVEN_MS) this.#attempts = 0;
    const waitMs = this.#waitMs();
    const [successor] = voters
      .filter(({ priority, stableMs }) => priority > this.ownPriority && Math.min(stableMs, sinceMs) > waitMs)
      .sort((one, other) => other.priority - one.priority);
    if (successor === undefined) return undefined;
    this.#attempts += 1;
    this.#attemptedAt = now;
    return successor;
  }

  #waitMs(): number {
    if (this.#attempts === 0 && this.ownPriority === 0) return 0;
    return Math.min(this.stableAfterMs * 2 ** this.#attempts, WAIT_MS_MAX);
  }
}
