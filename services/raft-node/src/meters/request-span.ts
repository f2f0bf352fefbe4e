import type { LogIndex } from "@quorate/raft";
import { traceContextOf, type Span, type TraceContext, type Tracer } from "@quorate/telemetry";
import type { Headers } from "@quorate/transport";

/**
 * The name of the first traced step of a request. "replicate" ends when a proposal is committed. "confirm"
 * ends when a quorum has confirmed a read.
 */
export type AgreementStep = "replicate" | "confirm";

/** An observer that is notified of each step of a request through this node. */
export interface RequestSteps extends Pick<
  RequestSpan,
  "appended" | "syncBegins" | "synced" | "committed" | "end"
> {
  /** The tracing context of the request. `undefined` unless the request is sampled for tracing. */
  readonly context: TraceContext | undefined;
}

/**
 * The trace of one sampled request through this node: a root span for the whole request, and a child span for
 * each step. Unsampled requests have no `RequestSpan`, so disabled tracing costs only an `undefined` check.
 */
export class RequestSpan {
  #stepSpan: Span | undefined;
  #fsyncSpan: Span | undefined;

  constructor(
    private readonly tracer: Tracer,
    private readonly root: Span,
    private readonly agreement: AgreementStep,
  ) {
    this.#stepSpan = tracer.startSpan(agreement, root.context);
  }

  /** The tracing context that other components use as the parent of their spans for this request. */
  get context(): TraceContext {
    return this.root.context;
  }

  /** The leader has appended the proposal to its log at `index`. */
  appended(index: LogIndex): void {
    this.root.setAttribute("raft.index", index);
  }

  /** Called when the log writer receives the write with the entry. */
  syncBegins(): void {
    this.#fsyncSpan = this.tracer.startSpan("fsync", this.root.context);
  }

  /** Called when the entry is durable on this member. Other members may sync it earlier or later. */
  synced(): void {
    this.#fsyncSpan?.end();
  }

  /**
   * Called when a majority has the entry, or has confirmed the read. The request still has to be applied and
   * answered.
   */
  committed(): void {
    this.#stepSpan?.end();
    this.#stepSpan = this.tracer.startSpan(
      this.agreement === "replicate" ? "apply" : "read",
      this.root.context,
    );
  }

  /**
   * Ends all spans of the request.
   *
   * @param error The reason why the request was refused, or `undefined` if it succeeded.
   */
  end(error: string | undefined): void {
    if (error !== undefined) this.root.fail(error);
    this.#fsyncSpan?.end();
    this.#stepSpan?.end();
    this.root.end();
  }
}

/**
 * Starts the trace of an incoming request.
 *
 * @returns `undefined` unless the sender has sampled the request for tracing.
 */
export function startRequestSpan(
  tracer: Tracer,
  name: "propose" | "read" | "lease",
  headers: Headers | undefined,
): RequestSpan | undefined {
  if (!tracer.enabled || headers === undefined) return undefined;
  const span = tracer.startSpan(`raft-node ${name}`, traceContextOf(headers), undefined, { kind: "server" });
  return span && new RequestSpan(tracer, span, name === "propose" ? "replicate" : "confirm");
}

/**
 * Starts a trace for a proposal of the node itself.
 *
 * @returns `undefined` unless it is sampled.
 */
export function startOwnSpan(tracer: Tracer, name: string): RequestSpan | undefined {
  if (!tracer.enabled) return undefined;
  const span = tracer.startRequest(`raft-node ${name}`, undefined);
  return span && new RequestSpan(tracer, span, "replicate");
}
