import type { Clock } from "@quorate/base";

/** A commit's measured duration is capped at this multiple of the one before it. */
const GROWTH_MAX = 2;

/**
 * Estimates the contention from one client's commits, so that a call backs off only as far as necessary.
 *
 * A backoff lasts many commits, because a hot key may have a hundred writers. But two writers of a quiet key
 * conflict too, above all after an election, when their commits arrive together. So neither one conflict nor
 * one slow commit proves that the cluster is busy.
 */
export class Contention {
  /** Whether a call has won without a backoff, and none has backed off or met a reservation since. */
  isLow = false;
  #lastCommitMs = Infinity;

  constructor(private readonly clock: Clock) {}

  /**
   * Call it when a commit is sent.
   *
   * @returns A function to call at its end, which gives its duration, capped by that of the commit before.
   */
  timeCommit(): () => number {
    // Compute the cap now, because other commits that wait for the same election would raise it.
    const maxMs = GROWTH_MAX * this.#lastCommitMs;
    const sentAt = this.clock.now();
    return () => {
      this.#lastCommitMs = Math.max(1, this.clock.now() - sentAt);
      return Math.min(this.#lastCommitMs, maxMs);
    };
  }
}
