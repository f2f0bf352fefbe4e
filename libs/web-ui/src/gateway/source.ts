/**
 * What a data source of the web UI may need in order to stay up to date. Each entry implies the earlier ones:
 * watches need a leader, and a leader is reached through the gateway.
 */
export const REQUIREMENTS = ["gateway", "leader", "watches"] as const;
export type Requirement = (typeof REQUIREMENTS)[number];

/** A source of data that the web UI shows. `useLive` runs a source, and restarts it after a failure. */
export interface Source<T> {
  readonly needs: Requirement;
  /**
   * Yields each new value.
   *
   * @param lastValue The last value of an earlier run, from which this run resumes.
   */
  run(signal: AbortSignal, lastValue: T | undefined): AsyncIterable<T>;
}
