import type { Span, TraceContext, Tracer } from "@quorate/telemetry";
import type { StreamId } from "@quorate/watch";

/**
 * Adds spans to traces. For a watcher: the time from its creation until it has caught up. For a write: the
 * delivery of its batch. While nothing is sampled, this costs one check per turn.
 */
export class FanoutSpans {
  #created: { readonly stream: StreamId | undefined; readonly span: Span }[] = [];
  #delivering: Span[] = [];

  constructor(private readonly tracer: Tracer) {}

  /** The trace of the watcher that has been catching up longest. */
  get catchingUp(): TraceContext | undefined {
    return this.#created[0]?.span.context;
  }

  /**
   * Watchers were created by the request of `trace`. A watch in JSON has no stream yet, so its span ends with
   * this turn.
   */
  created(stream: StreamId | undefined, trace: TraceContext | undefined): void {
    const span = this.#start("watch-fanout create", trace, "server");
    if (span !== undefined) this.#created.push({ stream, span });
  }

  /** A feed batch has arrived that holds events of a sampled request. */
  onFeedBatch(trace: TraceContext): void {
    const span = this.#start("watch-fanout deliver", trace, "producer");
    if (span !== undefined) this.#delivering.push(span);
  }

  /**
   * Ends the spans whose work is done.
   *
   * @param streams The number of streams that got a delivery.
   */
  turnEnded(streams: number, isBehind: (stream: StreamId) => boolean): void {
    for (const span of this.#delivering) {
      span.setAttribute("watch.streams", streams);
      span.end();
    }
    this.#delivering = [];
    if (this.#created.length === 0) return;
    this.#created = this.#created.filter(({ stream, span }) => {
      if (stream !== undefined && isBehind(stream)) return true;
      span.end();
      return false;
    });
  }

  #start(name: string, trace: TraceContext | undefined, kind: "server" | "producer"): Span | undefined {
    if (trace === undefined) return undefined;
    return this.tracer.startSpan(name, trace, undefined, { kind });
  }
}
