import type { Span, TraceContext, Tracer } from "@quorate/telemetry";
import type { StreamId } from "@quorate/watch";

/**
 * Records the fan-out's tracing spans. A watcher's span lasts from its creation until it has caught up. A
 * write's span covers the delivery of its events. While no request is sampled, the cost is one check per
 * actor turn.
 */
export class FanoutSpans {
  #watcherSpans: { readonly stream: StreamId | undefined; readonly span: Span }[] = [];
  #deliverySpans: Span[] = [];

  constructor(private readonly tracer: Tracer) {}

  /** The trace context of the watcher that has been catching up for the longest time. */
  get oldestCatchUpTrace(): TraceContext | undefined {
    return this.#watcherSpans[0]?.span.context;
  }

  /**
   * Starts a span for watchers that a traced request has created. A JSON watch has no stream id yet, so its
   * span ends with the current actor turn.
   */
  onWatchersCreated(stream: StreamId | undefined, trace: TraceContext | undefined): void {
    const span = this.#startSpan("watch-fanout create", trace, "server");
    if (span !== undefined) this.#watcherSpans.push({ stream, span });
  }

  /** Starts a delivery span for a batch of events from a raft-node that includes a traced write. */
  onFeedBatch(trace: TraceContext): void {
    const span = this.#startSpan("watch-fanout deliver", trace, "producer");
    if (span !== undefined) this.#deliverySpans.push(span);
  }

  /**
   * Ends the spans whose work is done.
   *
   * @param deliveredStreamCount The number of streams that got a delivery.
   */
  turnEnded(deliveredStreamCount: number, isBehind: (stream: StreamId) => boolean): void {
    for (const span of this.#deliverySpans) {
      span.setAttribute("watch.streams", deliveredStreamCount);
      span.end();
    }
    this.#deliverySpans = [];
    if (this.#watcherSpans.length === 0) return;
    this.#watcherSpans = this.#watcherSpans.filter(({ stream, span }) => {
      if (stream !== undefined && isBehind(stream)) return true;
      span.end();
      return false;
    });
  }

  #startSpan(name: string, trace: TraceContext | undefined, kind: "server" | "producer"): Span | undefined {
    if (trace === undefined) return undefined;
    return this.tracer.startSpan(name, trace, undefined, { kind });
  }
}
