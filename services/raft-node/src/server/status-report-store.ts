import type { Clock } from "@quorate/base";
import { guardTelemetry } from "@quorate/telemetry";
import type { StatusReportWithAge, StatusReport } from "@quorate/wire";

/**
 * How long a report that was created on demand is reused. This way many queries in a short time create the
 * report only once.
 */
const ON_DEMAND_CACHE_MS = 1000;

interface StatusReportLimits {
  /** How long a report stays valid after it has arrived. */
  readonly keepMs: number;
  readonly reportsMax: number;
  /** The maximum length of one report. Longer reports are dropped. */
  readonly charactersMax: number;
}

/** The default limits. Senders repeat their reports at least every ten seconds. */
const DEFAULT_REPORT_LIMITS: StatusReportLimits = {
  keepMs: 25_000,
  reportsMax: 64,
  charactersMax: 256 * 1024,
};
export const FANOUT_LIMITS: StatusReportLimits = { ...DEFAULT_REPORT_LIMITS, charactersMax: 16 * 1024 };
/**
 * The limits for presence reports, which record that a service exists. They are kept for a day, so that a
 * service that dies at night is still listed in the morning, while a service that is never restarted is
 * eventually forgotten.
 */
export const PRESENCE_LIMITS: StatusReportLimits = {
  keepMs: 24 * 3_600_000,
  reportsMax: 256,
  charactersMax: 4096,
};

/**
 * Stores the newest status report of each gateway and backup agent. A gateway reads the reports from here to
 * build the cluster overview. The member acts as the go-between because these services may not message each
 * other, but all of them may send status requests to a member.
 */
export class StatusReportStore {
  /** The reports by sender, oldest first. */
  readonly #reportsBySender = new Map<string, { readonly note: StatusReport; readonly at: number }>();
  /**
   * Creates the status report of a service in this process. It runs only when somebody asks for the reports.
   */
  onDemand: (() => StatusReport) | undefined;
  #onDemandCreatedAt = -Infinity;

  constructor(
    private readonly clock: Clock,
    private readonly limits = DEFAULT_REPORT_LIMITS,
  ) {}

  put(report: StatusReport): void {
    if (report.sender.length + report.kind.length + report.json.length > this.limits.charactersMax) return;
    this.#reportsBySender.delete(report.sender);
    this.#reportsBySender.set(report.sender, { note: report, at: this.clock.now() });
    const [oldestSender] = this.#reportsBySender.keys();
    if (this.#reportsBySender.size > this.limits.reportsMax) this.#reportsBySender.delete(oldestSender!);
  }

  all(): StatusReportWithAge[] {
    if (this.onDemand !== undefined && this.clock.now() - this.#onDemandCreatedAt >= ON_DEMAND_CACHE_MS) {
      this.#onDemandCreatedAt = this.clock.now();
      const report = guardTelemetry("metrics", this.onDemand);
      if (report !== undefined) this.put(report);
    }
    const now = this.clock.now();
    return [...this.#reportsBySender.values()]
      .map(({ note: report, at: receivedAt }) => ({ ...report, ageMs: Math.round(now - receivedAt) }))
      .filter(({ ageMs }) => ageMs < this.limits.keepMs);
  }
}
