import { invariant } from "@quorate/base";
import type { Membership } from "@quorate/state-machine";
import type { ApplierReport } from "./messages/applier-messages";
import type { LogWriterReport } from "./messages/log-writer-messages";

/** What the log writer and the applier tell the main thread. */
export type NodeReport = Exclude<LogWriterReport | ApplierReport, { readonly kind: "together" }>;

export type ReportHandlers = {
  readonly [Kind in NodeReport["kind"]]?: (report: NodeReport & { readonly kind: Kind }) => void;
};

/** The lifecycle hooks of one component of a raft-node. All hooks run on the main thread. */
export interface NodePart {
  start?(): void;
  /** Called when the member begins to serve clients. */
  serve?(): void;
  /**
   * Called when the member stops serving clients. It may be called twice, and even if `serve` was never
   * called.
   */
  stopServing?(): void;
  stop?(): void;
  /** Called twice a second, for work that is less urgent than Raft. */
  tick?(): void;
  /** Called at the start of a member with data, and after each membership change. */
  membershipApplied?(membership: Membership): void;
  /** The handlers for reports from the log writer and the applier, by kind of report. */
  readonly reports?: ReportHandlers;
}

/** The kinds of report for which a component has a handler. */
type KindsHandledBy<Part> = Part extends { readonly reports: infer Handlers } ? keyof Handlers : never;
type UnhandledKinds<Parts extends readonly NodePart[]> = Exclude<
  NodeReport["kind"],
  KindsHandledBy<Parts[number]>
>;

/**
 * A compile-time check that some component handles each kind of report. If a kind has no handler, the type
 * error names that kind.
 */
export type HandlingAllReports<Parts extends readonly NodePart[]> = [UnhandledKinds<Parts>] extends [never]
  ? Parts
  : { readonly unhandled: UnhandledKinds<Parts> };

/**
 * Calls the lifecycle hooks of a raft-node's components, in their given order. The components are stopped in
 * reverse order.
 */
export class NodeParts {
  /**
   * The report handlers by kind of report. The lookup must be fast, because a report arrives with each write.
   */
  readonly #handlers = new Map<string, ((report: NodeReport) => void)[]>();

  constructor(private readonly parts: readonly NodePart[]) {
    for (const [kind, handler] of parts.flatMap(({ reports = {} }) => Object.entries(reports)))
      this.#handlers.getOrInsert(kind, []).push(handler as (report: NodeReport) => void);
  }

  start(): void {
    for (const part of this.parts) part.start?.();
  }

  serve(): void {
    for (const part of this.parts) part.serve?.();
  }

  stopServing(): void {
    for (const part of this.parts) part.stopServing?.();
  }

  /**
   * Stops all components. Requests that are still pending get no response, so their senders don't learn the
   * outcome.
   */
  stop(): void {
    this.stopServing();
    for (const part of this.parts.toReversed()) part.stop?.();
  }

  tick(): void {
    for (const part of this.parts) part.tick?.();
  }

  membershipApplied(membership: Membership): void {
    for (const part of this.parts) part.membershipApplied?.(membership);
  }

  report(report: LogWriterReport | ApplierReport): void {
    if (report.kind === "together") return report.reports.forEach((innerReport) => this.report(innerReport));
    const handlers = this.#handlers.get(report.kind);
    invariant(handlers !== undefined, "some part waits for each report", { kind: report.kind });
    for (const handle of handlers) handle(report);
  }
}
