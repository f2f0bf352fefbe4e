import type { Clock } from "@quorate/base";
import { guardTelemetry } from "@quorate/telemetry";
import type { StatusReportWithAge, StatusReport } from "@quorate/wire";

/** How long an on-demand report is cached, so that many readers cost no more than one. */
const ON_DEMAND_CACHE_MS = 1000;

interface StatusReportLimits {
  readonly keepMs: number;
  readonly reportsMax: number;
  readonly charactersMax: number;
}

/** The default limits. Senders repeat their reports at least every ten seconds. */
const LIMITS: StatusReportLimits = { keepMs: 25_000, reportsMax: 64, charactersMax: 256 * 1024 };
export const FANOUT_LIMITS: StatusReportLimits = { ...LIMITS, charactersMax: 16 * 1024 };
/**
 * The limits for presence reports. A service that dies at night is still reported in the morning, and one
 * that nobody starts again is forgotten in the end.
 */
export const PRESENCE_LIMITS: StatusReportLimits = {
  keepMs: 24 * 3_600_000,
  reportsMax: 256,
  charactersMax: 4096,
};

/**
 * Stores the newest status report of each gateway and backup agent, for the gateway that builds an overview.
 * These processes may not send messages to each other, but all of them may ask a member for its status.
 */
export class StatusReportStore {
  /** The reports by sender, oldest first. */
  readonly #bySender = new Map<string, { readonly note: StatusReport; readonly at: number }>();
  /**
   * Creates the status report of a service in this process. It runs only when somebody asks for the reports.
   */
  onDemand: (() => StatusReport) | undefined;
  #onDemandCreatedAt = -Infinity;

  constructor(
    private readonly clock: Clock,
    private readonly limits = LIMITS,
  ) {}

  put(report: StatusReport): void {
    if (report.sender.length + report.kind.length + report.json.length > this.limits.charactersMax) return;
    this.#bySender.delete(report.sender);
    this.#bySender.set(report.sender, { note: report, at: this.clock.now() });
    const [oldest] = this.#bySender.keys();
    if (this.#bySender.size > this.limits.reportsMax) this.#bySender.delete(oldest!);
  }

  all(): StatusReportWithAge[] {
    if (this.onDemand !== undefined && this.clock.now() - this.#onDemandCreatedAt >= ON_DEMAND_CACHE_MS) {
      this.#onDemandCreatedAt = this.clock.now();
      const report = guardTelemetry("metrics", this.onDemand);
      if (report !== undefined) this.put(report);
    }
    const now = this.clock.now();
    return [...this.#bySender.values()]
      .map(({ note, at }) => ({ ...note, ageMs: Math.round(now - at) }))
      .filter(({ ageMs }) => ageMs < this.limits.keepMs);
  }
}
