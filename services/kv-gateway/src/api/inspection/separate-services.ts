// Separate services are gateways, fan-outs and backup agents that run outside a member's process. No
// configuration lists them. Instead each sends a periodic presence report (a heartbeat), and the members
// remember the senders. This file decides which unresponsive services an operator should still be warned
// about. All times are ages, so clocks of different hosts are never compared.
import {
  PRESENCE_INTERVAL_MS,
  type BackupRecency,
  type StatusReports,
  type OwnedCredential,
  type ProcessFacts,
} from "@quorate/inspection";
import type { StatusReportWithAge } from "@quorate/wire";
import { parseNewestReports, newestReports } from "./status-reports";

/**
 * The latest presence report (a periodic heartbeat) of a service that runs outside a member's process, with
 * the report's age.
 */
export type ServicePresence = StatusReports["presence"] & {
  readonly ageMs: number;
  readonly ageSeconds: number;
};

const UNRESPONSIVE_AFTER_MS = 3.5 * PRESENCE_INTERVAL_MS;
/**
 * How long a dead process is still reported after a process with another name has started. The new process
 * may replace the dead one, as in a Kubernetes Deployment, but it may also be an additional instance.
 */
const REPORT_REPLACED_FOR_MS = 10 * 60_000;
/**
 * The default service names. Unrelated processes share them, so an equal name doesn't show that one process
 * is a restart of another.
 */
const DEFAULT_NAMES = ["kv-gateway", "watch-fanout", "backup-agent"];
const SERVICE_KIND_BY_REPORT = { gateway: "gateway", fanout: "fan-out", backups: "backup agent" } as const;

/**
 * The gateways, fan-outs and backup agents that run outside a member's process, as known from their presence
 * reports (heartbeats).
 */
export class SeparateServices {
  readonly all: readonly ServicePresence[];
  readonly running: readonly ServicePresence[];
  /** The services that stopped reporting without a graceful shutdown, and haven't been replaced. */
  readonly dead: readonly ServicePresence[];

  constructor(private readonly reports: readonly StatusReportWithAge[]) {
    // A service's final report, which says that it has stopped, may have the same age as the report before
    // it. So look for `hasStopped` in all reports, not only in the newest.
    const stoppedSenders = new Set(
      reports
        .filter((report) => parseNewestReports("presence", [report])[0]?.hasStopped)
        .map(({ sender }) => sender),
    );
    this.all = newestReports("presence", reports).map((report) => ({
      ...parseNewestReports("presence", [report])[0]!,
      ageMs: report.ageMs,
      hasStopped: stoppedSenders.has(report.sender),
    }));
    this.running = this.all.filter(isRunning);
    this.dead = findUnreplacedDeadServices(this.all);
  }

  /**
   * The status reports, except those of services that have exited. The members keep the reports of an exited
   * service for a while, but they are stale.
   */
  get currentReports(): StatusReportWithAge[] {
    return this.reports.filter((report) => {
      if (!Object.hasOwn(SERVICE_KIND_BY_REPORT, report.kind)) return true;
      const kind = report.kind as keyof typeof SERVICE_KIND_BY_REPORT;
      const { process } = parseNewestReports(kind, [report])[0]!;
      const presence = this.all.find(
        (each) => each.kind === SERVICE_KIND_BY_REPORT[kind] && isSameProcess(each.process, process),
      );
      return presence === undefined || isRunning(presence);
    });
  }

  /**
   * The newest backup and the newest backup verification that any backup agent has reported, including agents
   * that no longer run.
   */
  get backups(): BackupRecency | undefined {
    const reports = this.all.flatMap(({ backups }) => backups ?? []);
    if (reports.length === 0) return undefined;
    const lastBackups = reports.flatMap(({ last }) => last ?? []);
    const verifications = reports.flatMap(({ lastVerification }) => lastVerification ?? []);
    return {
      last: lastBackups.sort((a, b) => b.createdAt - a.createdAt)[0],
      lastVerification: verifications.sort((a, b) => b.at - a.at)[0],
    };
  }

  /**
   * Returns the credentials of the services. A dead service's credential is included only if it had expired
   * when the service stopped reporting, because the expiry is then the likely cause of death.
   */
  credentials(time: number): OwnedCredential[] {
    return [...this.running, ...this.dead].flatMap((each) =>
      each.credentials
        .filter(({ expiresAt }) => isRunning(each) || expiresAt <= time - each.ageMs + UNRESPONSIVE_AFTER_MS)
        .map((credential) => ({ ...credential, owner: `${each.kind} ${each.name}` })),
    );
  }
}

export function isSameProcess(process: ProcessFacts, other: ProcessFacts | undefined): boolean {
  return process.host === other?.host && process.startedAt === other.startedAt && process.pid === other.pid;
}

function isRunning({ hasStopped, ageMs }: ServicePresence): boolean {
  return !hasStopped && ageMs <= UNRESPONSIVE_AFTER_MS;
}

/**
 * Returns the dead services that haven't been replaced. Each process that started later counts as the
 * replacement of at most one process that exited. The likeliest pairs are matched first, so that the restart
 * of one service doesn't hide the death of another.
 */
function findUnreplacedDeadServices(all: readonly ServicePresence[]): ServicePresence[] {
  const msSinceStart = ({ ageMs, uptimeMs }: ServicePresence): number => ageMs + uptimeMs;
  // `all` is sorted so that the most recent exit comes first.
  const unmatchedExits = new Set(all.filter((each) => !isRunning(each)));
  const unmatchedStarts = new Set(all.toSorted((a, b) => msSinceStart(b) - msSinceStart(a)));
  const matchReplacements = (
    canReplace: (old: ServicePresence, next: ServicePresence) => boolean,
  ): ServicePresence[] =>
    [...unmatchedExits].filter((old) => {
      const next = [...unmatchedStarts].find(
        (each) => each.kind === old.kind && msSinceStart(each) < old.ageMs && canReplace(old, each),
      );
      return next !== undefined && unmatchedStarts.delete(next) && unmatchedExits.delete(old);
    });
  matchReplacements(
    (old, next) =>
      old.name === next.name &&
      old.process.host === next.process.host &&
      old.clientUrls?.join() === next.clientUrls?.join(),
  );
  matchReplacements((old, next) => old.name === next.name && !DEFAULT_NAMES.includes(old.name));
  const replaced = matchReplacements(() => true);
  return [...unmatchedExits, ...replaced.filter(({ ageMs }) => ageMs < REPORT_REPLACED_FOR_MS)].filter(
    ({ hasStopped }) => !hasStopped,
  );
}
