import { type Clock, Histogram, LATENCY_SECONDS } from "@quorate/base";
import type { LogIndex } from "@quorate/raft";
import type { TraceContext } from "@quorate/telemetry";
import type { Headers } from "@quorate/transport";
import { MEMBER_STEPS, waitHeaders, type MemberStep, type MemberWaits } from "@quorate/wire";
import type { RequestSteps } from "./request-span";

export type WaitHistograms = Readonly<Record<MemberStep, Histogram>>;

export function waitHistograms(): WaitHistograms {
  const entries = MEMBER_STEPS.map((step) => [step, new Histogram(LATENCY_SECONDS)]);
  return Object.fromEntries(entries) as WaitHistograms;
}

/**
 * Only a response that took at least this long reports its waits in headers, because headers cost time on
 * each hop.
 */
const REPORT_WAITS_FROM_MS = 25;

/**
 * Measures where a batch of requests waits in this member. It passes each step on to the trace, if there is
 * one.
 */
export class RequestWaits implements RequestSteps {
  readonly #waits: MemberWaits = {};
  readonly #startedAt: number;
  #step: MemberStep | undefined;
  #stepStartedAt: number;

  constructor(
    private readonly kind: "write" | "read",
    private readonly span: RequestSteps | undefined,
    private readonly dependencies: { readonly clock: Clock; readonly waits: WaitHistograms },
  ) {
    this.#stepStartedAt = dependencies.clock.now();
    this.#startedAt = this.#stepStartedAt;
    this.#step = kind === "write" ? "disk" : "majority";
  }

  get context(): TraceContext | undefined {
    return this.span?.context;
  }

  /** The headers for the response. */
  get headers(): Headers | undefined {
    return this.#stepStartedAt - this.#startedAt < REPORT_WAITS_FROM_MS
      ? undefined
      : waitHeaders(this.#waits);
  }

  /** The time from the arrival of a write until it was applied. `undefined`: it wasn't. */
  get appliedAfterMs(): number | undefined {
    return this.#waits.apply === undefined ? undefined : this.#stepStartedAt - this.#startedAt;
  }

  appended(index: LogIndex): void {
    this.span?.appended(index);
  }

  syncBegins(): void {
    this.span?.syncBegins();
  }

  synced(): void {
    if (this.#step === "disk") this.#advanceTo("majority");
    this.span?.synced();
  }

  committed(): void {
    this.#advanceTo(this.kind === "write" ? "apply" : "read");
    this.span?.committed();
  }

  end(error: string | undefined): void {
    // A serializable read is answered without a majority.
    if (this.kind === "read") this.#step = "read";
    if (error !== undefined) this.#step = undefined;
    this.#advanceTo(undefined);
    this.span?.end(error);
  }

  #advanceTo(next: MemberStep | undefined): void {
    if (this.#step === undefined) return;
    const { clock, waits } = this.dependencies;
    const now = clock.now();
    this.#waits[this.#step] = now - this.#stepStartedAt;
    waits[this.#step].observe((now - this.#stepStartedAt) / 1000);
    this.#step = next;
    this.#stepStartedAt = now;
  }
}
