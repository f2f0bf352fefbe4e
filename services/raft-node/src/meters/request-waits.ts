import { type Clock, Histogram, LATENCY_BUCKETS_SECONDS } from "@quorate/base";
import type { LogIndex } from "@quorate/raft";
import type { TraceContext } from "@quorate/telemetry";
import type { Headers } from "@quorate/transport";
import { MEMBER_WAIT_STAGES, waitHeaders, type MemberWaitStage, type MemberWaits } from "@quorate/wire";
import type { RequestSteps } from "./request-span";

/**
 * One latency histogram for each step in which a request can wait: "disk", "majority", "apply" and "read".
 */
export type WaitHistograms = Readonly<Record<MemberWaitStage, Histogram>>;

export function waitHistograms(): WaitHistograms {
  const entries = MEMBER_WAIT_STAGES.map((step) => [step, new Histogram(LATENCY_BUCKETS_SECONDS)]);
  return Object.fromEntries(entries) as WaitHistograms;
}

/**
 * A slow request's response carries headers with the time spent in each step. Requests faster than this get
 * no such headers, because headers cost time on each network hop.
 */
const TIMING_HEADERS_THRESHOLD_MS = 25;

/**
 * Measures how long a batch of requests waits in each step on this member. Each step is also passed on to the
 * request's trace, if the request is sampled.
 */
export class RequestWaits implements RequestSteps {
  readonly #waitMsByStep: MemberWaits = {};
  readonly #startedAt: number;
  #currentStep: MemberWaitStage | undefined;
  #stepStartedAt: number;

  constructor(
    private readonly kind: "write" | "read",
    private readonly span: RequestSteps | undefined,
    private readonly dependencies: { readonly clock: Clock; readonly waits: WaitHistograms },
  ) {
    this.#stepStartedAt = dependencies.clock.now();
    this.#startedAt = this.#stepStartedAt;
    this.#currentStep = kind === "write" ? "disk" : "majority";
  }

  get context(): TraceContext | undefined {
    return this.span?.context;
  }

  /** The response headers with the time spent in each step. `undefined` if the request was fast. */
  get headers(): Headers | undefined {
    return this.#stepStartedAt - this.#startedAt < TIMING_HEADERS_THRESHOLD_MS
      ? undefined
      : waitHeaders(this.#waitMsByStep);
  }

  /** The time from the arrival of a write until it was applied. `undefined` if the write was not applied. */
  get appliedAfterMs(): number | undefined {
    return this.#waitMsByStep.apply === undefined ? undefined : this.#stepStartedAt - this.#startedAt;
  }

  appended(index: LogIndex): void {
    this.span?.appended(index);
  }

  syncBegins(): void {
    this.span?.syncBegins();
  }

  synced(): void {
    if (this.#currentStep === "disk") this.#advanceTo("majority");
    this.span?.synced();
  }

  committed(): void {
    this.#advanceTo(this.kind === "write" ? "apply" : "read");
    this.span?.committed();
  }

  end(error: string | undefined): void {
    // A serializable read skips the "majority" step, so count its time as "read".
    if (this.kind === "read") this.#currentStep = "read";
    if (error !== undefined) this.#currentStep = undefined;
    this.#advanceTo(undefined);
    this.span?.end(error);
  }

  #advanceTo(nextStep: MemberWaitStage | undefined): void {
    if (this.#currentStep === undefined) return;
    const { clock, waits: waitHistograms } = this.dependencies;
    const now = clock.now();
    this.#waitMsByStep[this.#currentStep] = now - this.#stepStartedAt;
    waitHistograms[this.#currentStep].observe((now - this.#stepStartedAt) / 1000);
    this.#currentStep = nextStep;
    this.#stepStartedAt = now;
  }
}
