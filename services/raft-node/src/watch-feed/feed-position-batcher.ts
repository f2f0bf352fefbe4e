import type { Clock, Timer } from "@quorate/base";
import type { RevisionTraces } from "@quorate/protocol";
import type { FeedSpan } from "@quorate/wire";

export interface FeedPositionBatcherOptions {
  /**
   * How long an update of the store's revision may be delayed in order to merge it with later updates, in
   * milliseconds.
   */
  readonly delayMs: number;
}

/**
 * Batches the position updates for watch fan-outs that have no watchers. Such fan-outs get only the store's
 * revision, which is not urgent, so several updates are published as one. Call `flush` before publishing
 * anything that must follow these updates.
 */
export class FeedPositionBatcher {
  /** The range of revisions that has not been published yet. */
  #pendingSpan: FeedSpan | undefined;
  #pendingTraces: Map<number, string> | undefined;
  #flushTimer: Timer | undefined;

  constructor(
    private readonly options: FeedPositionBatcherOptions,
    private readonly dependencies: {
      readonly clock: Clock;
      readonly publish: (span: FeedSpan, traces: RevisionTraces | undefined) => void;
    },
  ) {}

  /**
   * @param span A range of revisions. It must begin where the previously added span ended.
   */
  add(span: FeedSpan, traces?: RevisionTraces): void {
    traces?.forEach((traceparent, revision) =>
      (this.#pendingTraces ??= new Map()).set(revision, traceparent),
    );
    this.#pendingSpan = { ...span, prevRevision: (this.#pendingSpan ?? span).prevRevision };
    this.#flushTimer ??= this.dependencies.clock.setTimer(this.options.delayMs, () => this.flush());
  }

  flush(): void {
    const span = this.#pendingSpan;
    const traces = this.#pendingTraces;
    this.clear();
    if (span !== undefined) this.dependencies.publish(span, traces);
  }

  clear(): void {
    this.#flushTimer?.cancel();
    this.#flushTimer = undefined;
    this.#pendingSpan = undefined;
    this.#pendingTraces = undefined;
  }
}
