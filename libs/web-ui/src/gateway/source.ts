/** What a source needs to stay up to date. Each requirement includes those before it. */
export const NEEDS = ["gateway", "leader", "watches"] as const;
export type Need = (typeof NEEDS)[number];

/** A source of data that the web UI shows. `useLive` runs a source, and restarts it after a failure. */
export interface Source<T> {
  readonly needs: Need;
  /**
   * Yields each new value.
   *
   * @param last The last value of an earlier run, from which this one resumes.
   */
  run(signal: AbortSignal, last: T | undefined): AsyncIterable<T>;
}
