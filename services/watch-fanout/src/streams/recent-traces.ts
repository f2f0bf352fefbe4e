import { Deque } from "@quorate/base";
import { revisionOfEvent, type RevisionTraces } from "@quorate/protocol";
import { guardTelemetry } from "@quorate/telemetry";
import type { WatchItem } from "@quorate/watch";

/**
 * The maximum number of trace contexts of writes that are kept. That many take about 1.5 MB. A watcher that
 * is further behind gets its events without trace contexts.
 */
export const TRACES_MAX = 10_000;

/**
 * Keeps the trace contexts of the most recent traced writes, by revision. Events that are read from history
 * carry no trace context.
 */
export class RecentTraces {
  readonly #traceparentByRevision = new Map<number, string>();
  /** The revisions that have a trace, oldest first. */
  readonly #revisions = new Deque<number>();
  #newestRevision = 0;

  add(traces: RevisionTraces): void {
    for (const [revision, traceparent] of traces) {
      if (revision <= this.#newestRevision) continue; // already received from another node
      this.#newestRevision = revision;
      this.#traceparentByRevision.set(revision, traceparent);
      this.#revisions.push(revision);
      if (this.#revisions.size > TRACES_MAX) this.#traceparentByRevision.delete(this.#revisions.shift()!);
    }
  }

  /**
   * Returns the trace contexts for the events in `items`, and no others. A subscriber may not be allowed to
   * know about other writes.
   */
  forItems(items: readonly WatchItem[]): RevisionTraces | undefined {
    return this.#newestRevision === 0 ? undefined : guardTelemetry("tracing", () => this.#findTraces(items));
  }

  #findTraces(items: readonly WatchItem[]): RevisionTraces | undefined {
    let traces: Map<number, string> | undefined;
    for (const item of items) {
      if (item.kind !== "events") continue;
      for (const event of item.events) {
        const revision = revisionOfEvent(event);
        if (revision > this.#newestRevision) break;
        const traceparent = this.#traceparentByRevision.get(revision);
        if (traceparent !== undefined) (traces ??= new Map()).set(revision, traceparent);
      }
    }
    return traces;
  }
}
