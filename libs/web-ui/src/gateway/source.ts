/** What a source needs to stay current. Each includes those before it. */
export const NEEDS = ["gateway", "leader", "watches"] as const;
export type Need = (typeof NEEDS)[number];

/** Data that the page shows. `useLive` runs a source, and runs it again after a failure. */
export interface Source<T> {
  readonly needs: Need;
  /** Yields each new value. @param last The last value of an earlier run, from which this one resumes. */
  run(signal: AbortSignal, last: T | undefined): AsyncIterable<T>;
}
