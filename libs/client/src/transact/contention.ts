import type { Clock } from "@quorate/base";

/** A commit's measured duration is capped at this multiple of the previous commit's duration. */
const COMMIT_DURATION_GROWTH_MAX = 2;

/**
 * Estimates the contention from one client's commits, so that a call backs off only as far as necessary.
 *
 * A backoff lasts as long as many commits, because a hot key may have a hundred writers. But two writers of a
 * quiet key can conflict too, above all when their commits arrive together after a leader election. So
 * neither one conflict nor one slow commit proves that the cluster is busy.
 */
export class Contention {
  /**
   * Whether contention is low. True if a call has committed without a backoff, and since then no call has
   * backed off or found its keys reserved by another.
   */
  isLow = false;
  #lastCommitMs = Infinity;

  constructor(private readonly clock: Clock) {}

  /**
   * Starts to measure a commit's duration. Call this method when the commit is sent.
   *
   * @returns A function to call when the commit ends. That function returns the duration, capped at twice the
   *   previous commit's duration.
   */
  timeCommit(): () => number {
    // Compute the cap now. During an election many commits are slow together, and those that end first would
    // raise the cap.
    const maxMs = COMMIT_DURATION_GROWTH_MAX * this.#lastCommitMs;
    const sentAt = this.clock.now();
    return () => {
      this.#lastCommitMs = Math.max(1, this.clock.now() - sentAt);
      return Math.min(this.#lastCommitMs, maxMs);
    };
  }
}
