import type { DataSet } from "./data-set";
import type { Run } from "./run";

/**
 * What is timed. It rejects if a response is wrong. If it returns milliseconds, they are the row's figure in
 * place of its duration.
 */
export type Job = () => Promise<number | void>;

/** Does the part of a measurement that isn't timed. */
export type Prepare = (run: Run) => Job | Promise<Job>;

export interface Row {
  /** Begins with the name of its group and a colon. */
  readonly name: string;
  readonly prepare: Prepare;
  /** Runs once in each store, before the row's first round. */
  readonly setUp?: (run: Run) => Promise<void>;
  /**
   * For a feature that etcd lacks: another way to do the job in this build of Quorate, which takes etcd's
   * place.
   */
  readonly rival?: { readonly name: string; readonly prepare: Prepare };
  /** One of the basic requests of etcd's API, which have a geometric mean of their own. */
  readonly isBasic?: boolean;
  /** It runs only if `--only` chooses it. */
  readonly isSlow?: boolean;
  /** It doesn't need the fill. */
  readonly hasOwnData?: boolean;
  /** Replaces a shorter `--timeout`. */
  readonly timeoutSeconds?: number;
}

/** How large the rows are. */
export interface Scale {
  readonly data: DataSet;
  /** Returns the number of calls of a row that has `usual` calls by default. */
  readonly calls: (usual: number) => number;
}

/** For a row without preparation. */
export function timed(job: (run: Run) => ReturnType<Job>): Prepare {
  return (run) => () => job(run);
}

/** Writes numbers with commas: label`${10000} gets` is "10,000 gets". */
export function label(texts: TemplateStringsArray, ...values: readonly (number | string)[]): string {
  return String.raw({ raw: texts }, ...values.map((value) => value.toLocaleString("en-US")));
}
