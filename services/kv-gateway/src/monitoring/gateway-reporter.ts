import { randomBytes } from "node:crypto";
import { type Clock, type Timer, setAlignedInterval } from "@quorate/base";
import type { StatusReports } from "@quorate/inspection";
import { guardTelemetry } from "@quorate/telemetry";
import type { StatusReport } from "@quorate/wire";
import type { Gateway } from "../gateway";
import type { MemberId } from "../routing/leader-view";
import type { Certificates } from "./certificates";

export interface GatewayReporterOptions {
  /** The name of the gateway. */
  readonly name: string;
  /** Distinguishes gateways with the same name. */
  readonly id: string;
  /**
   * Set if a member runs in this process. It gives that member a function that builds the gateway's status
   * report on demand. If this option is absent, the gateway sends its report to a member every second.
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
  /** The last status report that a member has confirmed as stored, and when it was sent. */
  #lastStoredReport: { readonly json: string; readonly at: number } | undefined;
  /**
   * The number of status reports that could not be stored. It is also used as an index into the list of
   * members, so after each failure the next member gets the report.
   */
  #failureCount = 0;
  /**
   * The key under which timeline events hold this gateway's counts of refused requests. It is new at each
   * start.
   */
  readonly #refusalCounterId = randomBytes(4).toString("hex");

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
    const tryReport = (): void => guardTelemetry("metrics", () => this.#report());
    this.#timer = setAlignedInterval(clock, REPORT_INTERVAL_MS, tryReport);
    options.setStatusReportSource?.(() => this.#buildReport());
    tryReport();
  }

  close(): void {
    this.#timer.cancel();
    this.options.setStatusReportSource?.(undefined);
  }

  #reportRefusals(member: MemberId): void {
    const { events, markReported } = this.gateway.activity.refusals.unreported(this.#refusalCounterId);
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
