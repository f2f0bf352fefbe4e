import type { Clock } from "@quorate/base";

/** A commit counts as at most so many times slower than the one before it. */
const GROWTH_MAX = 2;

/**
 * What the commits of one client have shown of the cluster, so that a call backs off only as far as there is reason to.
 *
 * A backoff lasts many commits, because a hot key may have a hundred writers. But two writers of a quiet key meet too, above all after an
 * election, when their commits arrive together. So neither one loss nor one slow commit proves that the cluster is busy.
 */
export class Contention {
  /** Whether a call has won without a backoff, and none has backed off or met a reservation since. */
  isLow = false;
  #lastCommitMs = Infinity;

  constructor(private readonly clock: Clock) {}

  /** Call it when a commit is sent. @returns A function to call at its end, which gives its duration, capped by that of the commit before. */
  timeCommit(): () => number {
    // Taken now: other commits that wait for the same election would raise it.
    const maxMs = GROWTH_MAX * this.#lastCommitMs;
    const sentAt = this.clock.now();
    return () => {
      this.#lastCommitMs = Math.max(1, this.clock.now() - sentAt);
      return Math.min(this.#lastCommitMs, maxMs);
    };
  }
}
