import { randomBytes } from "node:crypto";
import { type Clock, type Timer, setAlignedInterval } from "@quorate/base";
import type { StatusReports } from "@quorate/inspection";
import { guardTelemetry } from "@quorate/telemetry";
import type { StatusReport } from "@quorate/wire";
import type { Gateway } from "../gateway";
import type { MemberId } from "../routing/leader-view";
import type { Certificates } from "./certificates";

export interface GatewayReporterOptions {
  readonly name: string;
  /** Distinguishes gateways with the same name. */
  readonly id: string;
  /**
   * Registers a function with the member in this process, so that the member can build the gateway's status
   * report on demand. If absent, the gateway sends its report every second.
   */
  readonly setStatusReportSource?: ((provider: (() => StatusReport) | undefined) => void) | undefined;
}

const REPORT_INTERVAL_MS = 1000;
/** A status report that hasn't changed is sent again after this time, so that the member keeps it. */
const RESEND_UNCHANGED_MS = 10_000;

/**
 * Sends this gateway's status report to a member, so that the cluster overview at any gateway can show the
 * load of all gateways.
 */
export class GatewayReporter {
  readonly #timer: Timer;
  #lastStoredReport: { readonly json: string; readonly at: number } | undefined;
  /**
   * The number of reports that failed. It also selects the receiver, so after each failure the next member
   * gets the report.
   */
  #failureCount = 0;
  readonly #counterId = randomBytes(4).toString("hex");

  constructor(
    private readonly options: GatewayReporterOptions,
    private readonly gateway: Pick<Gateway, "activity" | "watch" | "queries" | "directory">,
    private readonly certificates: Certificates,
    private readonly getDetails: () => Pick<
      StatusReports["gateway"],
      "security" | "process" | "clientUrls" | "ownBrokerUrls" | "queueGroupClients"
    >,
    private readonly clock: Clock,
  ) {
    const report = (): void => guardTelemetry("metrics", () => this.#report());
    this.#timer = setAlignedInterval(clock, REPORT_INTERVAL_MS, report);
    options.setStatusReportSource?.(() => this.#buildReport());
    report();
  }

  close(): void {
    this.#timer.cancel();
    this.options.setStatusReportSource?.(undefined);
  }

  #reportRefusals(member: MemberId): void {
    const { events, markReported } = this.gateway.activity.refusals.unreported(this.#counterId);
    if (events.length === 0) return;
    this.gateway.queries.timeline(member, { told: events }, REPORT_INTERVAL_MS, (status) => {
      if (status !== undefined) markReported();
    });
  }

  #buildReport(): StatusReport {
    const { name, id } = this.options;
    const json = JSON.stringify({
      name,
      watchers: this.gateway.watch.watcherCount,
      watchLag: this.gateway.watch.lag.revisions,
      certificates: this.certificates.expiries,
      ...this.getDetails(),
      activity: this.gateway.activity.report(),
    } satisfies StatusReports["gateway"]);
    return { sender: id, kind: "gateway", json };
  }

  #report(): void {
    const { setStatusReportSource } = this.options;
    const { homeMember } = this.gateway.directory;
    this.certificates.readIfDue();
    const members = [...(homeMember === undefined ? [] : [homeMember]), ...this.gateway.directory.all];
    const member = members[this.#failureCount % members.length];
    if (member === undefined) return;
    this.#reportRefusals(member);
    if (setStatusReportSource !== undefined) return;
    const report = this.#buildReport();
    const sentAt = this.clock.now();
    if (
      report.json === this.#lastStoredReport?.json &&
      sentAt - this.#lastStoredReport.at < RESEND_UNCHANGED_MS
    )
      return;
    this.gateway.queries.sendStatusReport(member, report, REPORT_INTERVAL_MS, (isStored) => {
      if (isStored) this.#lastStoredReport = { json: report.json, at: sentAt };
      else this.#failureCount += 1;
    });
  }
}
