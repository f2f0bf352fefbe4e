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
 * The header on appends that carries `INDEX=TRACEPARENT` for each entry of a sampled request, separated by
 * commas.
 */
const TRACES_HEADER = "Quorate-Traces";
/**
 * How many traced entries a member remembers. A follower that lags by more traced entries adds no spans to
 * their traces.
 */
const TRACED_ENTRIES_MAX = 1024;
const HEADER_ENTRIES_MAX = 32;

/** The spans of an entry on a follower. */
interface FollowerSpans {
  readonly root: Span;
  sync?: { readonly persistId: number; readonly span: Span | undefined };
  apply?: Span | undefined;
}

/** Continues the traces of sampled writes on the followers. It exists only while tracing is on. */
export class EntryTraces {
  readonly #proposedTraces = new Map<number, { readonly term: number; readonly context: TraceContext }>();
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
      return tracePairs && { [TRACES_HEADER]: tracePairs.slice(0, HEADER_ENTRIES_MAX).join() };
    } catch (error) {
      return telemetryFailed("tracing", error);
    }
  }

  /**
   * Starts a span for each traced entry that the headers of a peer's message list. A retransmitted entry gets
   * no second span.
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
