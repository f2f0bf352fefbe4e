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
/** How many traced entries a member remembers. A follower that lags further is missing in their traces. */
const ENTRIES_MAX = 1024;
const HEADER_ENTRIES_MAX = 32;

/** The spans of an entry on a follower. */
interface FollowerSpans {
  readonly root: Span;
  sync?: { readonly persistId: number; readonly span: Span | undefined };
  apply?: Span | undefined;
}

/** Continues the traces of sampled writes on the followers. It exists only while tracing is on. */
export class EntryTraces {
  readonly #proposed = new Map<number, { readonly term: number; readonly context: TraceContext }>();
  readonly #followerSpans = new Map<number, FollowerSpans>();
  #applied = 0;

  constructor(
    private readonly memberName: string,
    private readonly tracer: Tracer,
  ) {}

  /**
   * The leader has appended an entry.
   *
   * @param context Set if its request is sampled.
   */
  proposed({ index, term }: EntryId, context: TraceContext | undefined): void {
    if (context === undefined) return;
    this.#proposed.set(index, { term, context });
    const [oldest] = this.#proposed.keys();
    if (this.#proposed.size > ENTRIES_MAX) this.#proposed.delete(oldest!);
  }

  headersFor(messages: readonly Message[]): Headers | undefined {
    try {
      let traced: string[] | undefined;
      for (const message of messages) {
        if (message.kind !== "append") continue;
        for (const { index, term } of message.entries) {
          const proposed = this.#proposed.get(index);
          if (proposed?.term === term) (traced ??= []).push(`${index}=${proposed.context}`);
        }
      }
      return traced && { [TRACES_HEADER]: traced.slice(0, HEADER_ENTRIES_MAX).join() };
    } catch (error) {
      return telemetryFailed("tracing", error);
    }
  }

  /** A message of another member has arrived. An entry that is sent again gets no second span. */
  received(headers: Headers | undefined): void {
    try {
      for (const pair of headers?.[TRACES_HEADER]?.split(",") ?? []) {
        const [indexText, context] = pair.split("=");
        const index = Number(indexText);
        if (
          !(index > this.#applied) ||
          this.#followerSpans.has(index) ||
          this.#followerSpans.size >= ENTRIES_MAX
        )
          continue;
        const root = this.tracer.startSpan(
          "raft-node follow",
          parseTraceContext(context),
          () => ({ "raft.index": index, "raft.member": this.memberName }),
          { kind: "consumer" },
        );
        if (root !== undefined) this.#followerSpans.set(index, { root });
      }
    } catch (error) {
      telemetryFailed("tracing", error);
    }
  }

  /**
   * Starts the fsync spans when the log writer receives the write `persistId`, which has entries up to
   * `last`.
   */
  syncBegins(persistId: number, last: number): void {
    for (const [index, entry] of this.#followerSpans)
      if (index <= last)
        entry.sync ??= { persistId, span: this.tracer.startSpan("fsync", entry.root.context) };
  }

  synced(persistId: number): void {
    for (const { sync } of this.#followerSpans.values())
      if (sync !== undefined && sync.persistId <= persistId) sync.span?.end();
  }

  applyBegins(last: number): void {
    for (const [index, entry] of this.#followerSpans)
      if (index <= last) entry.apply ??= this.tracer.startSpan("apply", entry.root.context);
  }

  applied(last: number): void {
    this.#applied = last;
    for (const [index, { root: whole, sync, apply }] of this.#followerSpans) {
      if (index > last) continue;
      for (const span of [sync?.span, apply, whole]) span?.end();
      this.#followerSpans.delete(index);
    }
  }
}
