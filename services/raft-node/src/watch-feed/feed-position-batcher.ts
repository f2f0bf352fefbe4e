import type { Clock, Timer } from "@quorate/base";
import type { RevisionTraces } from "@quorate/protocol";
import type { FeedSpan } from "@quorate/wire";

export interface FeedPositionBatcherOptions {
  /** How long a position update may be delayed in order to merge it with later ones, in milliseconds. */
  readonly delayMs: number;
}

/**
 * Batches the position updates for watch fan-outs that have no watchers. Such fan-outs get only the store's
 * revision, which is not urgent, so several updates are published as one. Call `flush` before publishing
 * anything that must follow these updates.
 */
export class FeedPositionBatcher {
  #span: FeedSpan | undefined;
  #traces: Map<number, string> | undefined;
  #timer: Timer | undefined;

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
    traces?.forEach((traceparent, revision) => (this.#traces ??= new Map()).set(revision, traceparent));
    this.#span = { ...span, prevRevision: (this.#span ?? span).prevRevision };
    this.#timer ??= this.dependencies.clock.setTimer(this.options.delayMs, () => this.flush());
  }

  flush(): void {
    const span = this.#span;
    const traces = this.#traces;
    this.clear();
    if (span !== undefined) this.dependencies.publish(span, traces);
  }

  clear(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#span = undefined;
    this.#traces = undefined;
  }
}
