/** What a source needs to stay up to date. Each requirement includes those before it. */
export const REQUIREMENTS = ["gateway", "leader", "watches"] as const;
export type Requirement = (typeof REQUIREMENTS)[number];

/** A source of data that the web UI shows. `useLive` runs a source, and restarts it after a failure. */
export interface Source<T> {
  readonly needs: Requirement;
  /**
   * Yields each new value.
   *
   * @param last The last value of an earlier run, from which this one resumes.
   */
  run(signal: AbortSignal, last: T | undefined): AsyncIterable<T>;
}
