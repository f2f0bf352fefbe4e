/**
 * Prevents jobs that are released again and again from starving the other jobs.
 *
 * A released job keeps its position in the queue, and uses up no attempt. So a worker that always takes the
 * first ready job could cycle among a few released jobs forever. They can't be moved to the end, because a
 * job's position is its id.
 *
 * So the worker alternates. After it has released a job a second time, it takes one job that it has never
 * released. Then it continues with the job that follows the one that it released last.
 */
export class StarvationGuard {
  /** The highest id that was released. */
  #highestReleasedId = "";
  /** True if the next job to take should be one that this worker has never released. */
  #isNewJobDue = false;
  /** The highest id that was released again. After a new job, the worker continues behind this id. */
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
