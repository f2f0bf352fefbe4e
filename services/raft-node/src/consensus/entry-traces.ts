import type { EntryId, Message } from "@quorate/raft";
import {
  parseTraceContext,
  telemetryFailed,
  type Span,
  type TraceContext,
  type Tracer,
} from "@quorate/telemetry";
import type { Headers } from "@quorate/transport";

/**
 * The NATS header that carries trace contexts with Raft appends. It holds a comma-separated
 * `INDEX=TRACEPARENT` pair for each entry whose request is sampled for tracing.
 */
const TRACES_HEADER = "Quorate-Traces";
/**
 * How many traced entries a member remembers. If a follower lags by more traced entries than this, the traces
 * of those entries get no spans from that follower.
 */
const TRACED_ENTRIES_MAX = 1024;
const TRACES_PER_HEADER_MAX = 32;

/** The spans of an entry on a follower. */
interface FollowerSpans {
  readonly root: Span;
  /** The span of the entry's fsync. `persistId` is the id of the log write that contains the entry. */
  sync?: { readonly persistId: number; readonly span: Span | undefined };
  apply?: Span | undefined;
}

/** Continues the traces of sampled writes on the followers. It exists only while tracing is on. */
export class EntryTraces {
  /**
   * The term and trace context of each traced entry that this member has appended as leader, by log index.
   */
  readonly #proposedTraces = new Map<number, { readonly term: number; readonly context: TraceContext }>();
  /** The open spans of each traced entry that this member has received as follower, by log index. */
  readonly #followerSpans = new Map<number, FollowerSpans>();
  #appliedIndex = 0;

  constructor(
    private readonly memberName: string,
    private readonly tracer: Tracer,
  ) {}

  /**
   * Records the trace context of an entry that the leader has appended.
   *
   * @param context Set if the entry's request is sampled for tracing.
   */
  proposed({ index, term }: EntryId, context: TraceContext | undefined): void {
    if (context === undefined) return;
    this.#proposedTraces.set(index, { term, context });
    const [oldestIndex] = this.#proposedTraces.keys();
    if (this.#proposedTraces.size > TRACED_ENTRIES_MAX) this.#proposedTraces.delete(oldestIndex!);
  }

  headersFor(messages: readonly Message[]): Headers | undefined {
    try {
      let tracePairs: string[] | undefined;
      for (const message of messages) {
        if (message.kind !== "append") continue;
        for (const { index, term } of message.entries) {
          const entryTrace = this.#proposedTraces.get(index);
          if (entryTrace?.term === term) (tracePairs ??= []).push(`${index}=${entryTrace.context}`);
        }
      }
      return tracePairs && { [TRACES_HEADER]: tracePairs.slice(0, TRACES_PER_HEADER_MAX).join() };
    } catch (error) {
      return telemetryFailed("tracing", error);
    }
  }

  /**
   * Starts a span for each traced entry that is listed in the headers of a peer's message. A retransmitted
   * entry gets no second span.
   */
  received(headers: Headers | undefined): void {
    try {
      for (const pair of headers?.[TRACES_HEADER]?.split(",") ?? []) {
        const [indexText, context] = pair.split("=");
        const index = Number(indexText);
        if (
          !(index > this.#appliedIndex) ||
          this.#followerSpans.has(index) ||
          this.#followerSpans.size >= TRACED_ENTRIES_MAX
        )
          continue;
        const rootSpan = this.tracer.startSpan(
          "raft-node follow",
          parseTraceContext(context),
          () => ({ "raft.index": index, "raft.member": this.memberName }),
          { kind: "consumer" },
        );
        if (rootSpan !== undefined) this.#followerSpans.set(index, { root: rootSpan });
      }
    } catch (error) {
      telemetryFailed("tracing", error);
    }
  }

  /**
   * Starts the fsync spans when the log writer receives the write `persistId`, which has entries up to
   * `lastIndex`.
   */
  syncBegins(persistId: number, lastIndex: number): void {
    for (const [index, spans] of this.#followerSpans)
      if (index <= lastIndex)
        spans.sync ??= { persistId, span: this.tracer.startSpan("fsync", spans.root.context) };
  }

  synced(persistId: number): void {
    for (const { sync } of this.#followerSpans.values())
      if (sync !== undefined && sync.persistId <= persistId) sync.span?.end();
  }

  applyBegins(lastIndex: number): void {
    for (const [index, spans] of this.#followerSpans)
      if (index <= lastIndex) spans.apply ??= this.tracer.startSpan("apply", spans.root.context);
  }

  applied(lastIndex: number): void {
    this.#appliedIndex = lastIndex;
    for (const [index, { root, sync, apply }] of this.#followerSpans) {
      if (index > lastIndex) continue;
      for (const span of [sync?.span, apply, root]) span?.end();
      this.#followerSpans.delete(index);
    }
  }
}
