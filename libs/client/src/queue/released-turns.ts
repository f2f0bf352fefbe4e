/**
 * Keeps jobs that are released again and again from occupying a worker.
 *
 * A released job keeps its place and its attempts, so a worker that always takes the first ready job could go round among a few released
 * ones for ever. Putting them at the end would change their ids, which are their place. So the worker takes turns instead: after a job that
 * is released once more, it takes one job that it has never released. Then it goes on behind the job that it has released last.
 */
export class ReleasedTurns {
  /** The highest id that was released. */
  #frontier = "";
  #isNewJobDue = false;
  #resumeAfter: string | undefined;

  released(id: string): void {
    if (id > this.#frontier) {
      this.#frontier = id;
      return;
    }
    this.#isNewJobDue = true;
    if (id > (this.#resumeAfter ?? "")) this.#resumeAfter = id;
  }

  /** Returns the id behind which the next job should be taken, or `undefined` for the first ready job. Ask again if none is behind it. */
  next(): string | undefined {
    const after = this.#isNewJobDue ? this.#frontier : this.#resumeAfter;
    if (this.#isNewJobDue) this.#isNewJobDue = false;
    else this.#resumeAfter = undefined;
    return after;
  }
}
