import { Deque } from "@quorate/base";
import { revisionOfEvent, type RevisionTraces } from "@quorate/protocol";
import { guardTelemetry } from "@quorate/telemetry";
import type { WatchItem } from "@quorate/watch";

/**
 * How many traces are kept. They take about 1.5 MB. A watcher that is further behind gets its events without
 * traces.
 */
export const TRACES_MAX = 10_000;

/** The traces of the newest sampled writes in the feed. History has none. */
export class RecentTraces {
  readonly #byRevision = new Map<number, string>();
  /** The revisions that have a trace, oldest first. */
  readonly #revisions = new Deque<number>();
  #newest = 0;

  add(traces: RevisionTraces): void {
    for (const [revision, traceparent] of traces) {
      if (revision <= this.#newest) continue; // another node has sent it before
      this.#newest = revision;
      this.#byRevision.set(revision, traceparent);
      this.#revisions.push(revision);
      if (this.#revisions.size > TRACES_MAX) this.#byRevision.delete(this.#revisions.shift()!);
    }
  }

  /**
   * Returns only the traces of these events, since a subscriber may not be allowed to know of other writes.
   */
  forItems(items: readonly WatchItem[]): RevisionTraces | undefined {
    return this.#newest === 0 ? undefined : guardTelemetry("tracing", () => this.#find(items));
  }

  #find(items: readonly WatchItem[]): RevisionTraces | undefined {
    let traces: Map<number, string> | undefined;
    for (const item of items) {
      if (item.kind !== "events") continue;
      for (const event of item.events) {
        const revision = revisionOfEvent(event);
        if (revision > this.#newest) break;
        const traceparent = this.#byRevision.get(revision);
        if (traceparent !== undefined) (traces ??= new Map()).set(revision, traceparent);
      }
    }
    return traces;
  }
}
