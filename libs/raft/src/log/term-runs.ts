import { invariant } from "@quorate/base";
import type { EntryId, LogIndex, Term } from "../types";

/**
 * The term of every entry of the log, stored as the first entry of each run of equal terms. A log has only as
 * many runs as it had leaders. So all terms fit into memory although most entries are only on disk.
 */
export class TermRuns {
  /**
   * The first entry of each term, in ascending order. The first element is the last compacted entry, whose
   * term is still known.
   */
  #runs: EntryId[];

  constructor(compacted: EntryId, runs: readonly EntryId[]) {
    this.#runs = [compacted];
    for (const run of runs) this.extend(run);
  }

  /** Records a new last entry. Only the first entry of a term is stored. */
  extend(id: EntryId): void {
    const newest = this.#runs[this.#runs.length - 1]!;
    invariant(id.index > newest.index, "entries follow each other in the log", { newest, id });
    invariant(id.term >= newest.term, "terms never fall along the log", { newest, id });
    if (id.term > newest.term) this.#runs.push({ term: id.term, index: id.index });
  }

  truncateFrom(index: LogIndex): void {
    while (this.#runs.length > 1 && this.#runs[this.#runs.length - 1]!.index >= index) this.#runs.pop();
  }

  /** Removes everything up to `index`. Only the term at `index` stays known. */
  compactTo(index: LogIndex): void {
    const term = this.termAt(index);
    this.#runs = [{ term, index }, ...this.#runs.filter((run) => run.index > index)];
  }

  /**
   * Returns the term of the entry at `index`, in O(log runs), and in O(1) at the end of the log.
   *
   * @param index From the compacted entry to the last one. The caller checks that.
   */
  termAt(index: LogIndex): Term {
    return this.#runs[this.#findRun(index)]!.term;
  }

  /**
   * Returns the last entry at or before `index` whose term is at most `term`. This is the last entry at which
   * the log could match another log that has `term` at `index`. All entries of a greater term are skipped at
   * once.
   */
  lastWithTermAtMost(index: LogIndex, term: Term): EntryId {
    let runIndex = this.#findRun(index);
    let candidateIndex = index;
    while (runIndex > 0 && this.#runs[runIndex]!.term > term) {
      candidateIndex = (this.#runs[runIndex]!.index - 1) as LogIndex;
      runIndex -= 1;
    }
    return { term: this.#runs[runIndex]!.term, index: candidateIndex };
  }

  #findRun(index: LogIndex): number {
    let high = this.#runs.length - 1;
    if (this.#runs[high]!.index <= index) return high; // most calls ask for the newest term
    let low = 0;
    while (low < high) {
      const middle = (low + high + 1) >> 1;
      if (this.#runs[middle]!.index <= index) low = middle;
      else high = middle - 1;
    }
    invariant(this.#runs[low]!.index <= index, "the term of an index is known only within the log", {
      index,
    });
    return low;
  }
}
