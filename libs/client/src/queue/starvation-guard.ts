/**
 * Prevents jobs that are released again and again from starving the other jobs.
 *
 * A released job keeps its position and its attempts, so a worker that always takes the first ready job could
 * cycle among a few released jobs forever. Moving such jobs to the end would change their ids, which define
 * their position. So the worker alternates instead: after a job is released a second time, the worker takes
 * one job that it has never released. Then the worker continues after the job that it released last.
 */
export class StarvationGuard {
  /** The highest id that was released. */
  #highestReleasedId = "";
  #isNewJobDue = false;
  #resumeAfterId: string | undefined;

  released(id: string): void {
    if (id > this.#highestReleasedId) {
      this.#highestReleasedId = id;
      return;
    }
    this.#isNewJobDue = true;
    if (id > (this.#resumeAfterId ?? "")) this.#resumeAfterId = id;
  }

  /**
   * Returns the id after which to look for the next job, or `undefined` for the first ready job. Call it
   * again if no job follows that id.
   */
  nextCursor(): string | undefined {
    const cursorId = this.#isNewJobDue ? this.#highestReleasedId : this.#resumeAfterId;
    if (this.#isNewJobDue) this.#isNewJobDue = false;
    else this.#resumeAfterId = undefined;
    return cursorId;
  }
}
