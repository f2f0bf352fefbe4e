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
 * How long a dead process is still reported after a process with another name has started. The dead process
 * isn't dropped at once, because the new process may be an additional instance instead of a replacement (as
 * in a Kubernetes Deployment).
 */
const REPORT_REPLACED_FOR_MS = 10 * 60_000;
/**
 * The default service names. Unrelated processes share them, so an equal name doesn't show that one process
 * is a restart of another.
 */
const DEFAULT_NAMES = ["kv-gateway", "watch-fanout", "backup-agent"];
const SERVICE_KIND_BY_REPORT_KIND = {
  gateway: "gateway",
  fanout: "fan-out",
  backups: "backup agent",
} as const;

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
      if (!Object.hasOwn(SERVICE_KIND_BY_REPORT_KIND, report.kind)) return true;
      const kind = report.kind as keyof typeof SERVICE_KIND_BY_REPORT_KIND;
      const { process } = parseNewestReports(kind, [report])[0]!;
      const presence = this.all.find(
        (each) => each.kind === SERVICE_KIND_BY_REPORT_KIND[kind] && isSameProcess(each.process, process),
      );
      return presence === undefined || isRunning(presence);
    });
  }

  /**
   * The newest backup and the newest backup verification that any backup agent has reported, including agents
   * that no longer run.
   */
  get backups(): BackupRecency | undefined {
    const agentBackupReports = this.all.flatMap(({ backups }) => backups ?? []);
    if (agentBackupReports.length === 0) return undefined;
    const lastBackups = agentBackupReports.flatMap(({ last }) => last ?? []);
    const verifications = agentBackupReports.flatMap(({ lastVerification }) => lastVerification ?? []);
    return {
      last: lastBackups.sort((a, b) => b.createdAt - a.createdAt)[0],
      lastVerification: verifications.sort((a, b) => b.at - a.at)[0],
    };
  }

  /**
   * Returns the credentials of the services. A dead service's credential is included only if it had expired
   * when the service stopped reporting, because the expiry is then the likely cause of death.
   */
  credentials(now: number): OwnedCredential[] {
    return [...this.running, ...this.dead].flatMap((each) =>
      each.credentials
        .filter(({ expiresAt }) => isRunning(each) || expiresAt <= now - each.ageMs + UNRESPONSIVE_AFTER_MS)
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
function findUnreplacedDeadServices(services: readonly ServicePresence[]): ServicePresence[] {
  const msSinceStart = ({ ageMs, uptimeMs }: ServicePresence): number => ageMs + uptimeMs;
  // `services` is sorted so that the most recent exit comes first.
  /** The exited processes for which no replacement has been found yet. */
  const unmatchedExits = new Set(services.filter((each) => !isRunning(each)));
  /** The processes that aren't yet counted as a replacement, earliest start first. */
  const unmatchedStarts = new Set(services.toSorted((a, b) => msSinceStart(b) - msSinceStart(a)));
  const matchReplacements = (
    canReplace: (exited: ServicePresence, replacement: ServicePresence) => boolean,
  ): ServicePresence[] =>
    [...unmatchedExits].filter((exited) => {
      const replacement = [...unmatchedStarts].find(
        (each) => each.kind === exited.kind && msSinceStart(each) < exited.ageMs && canReplace(exited, each),
      );
      return (
        replacement !== undefined && unmatchedStarts.delete(replacement) && unmatchedExits.delete(exited)
      );
    });
  matchReplacements(
    (exited, replacement) =>
      exited.name === replacement.name &&
      exited.process.host === replacement.process.host &&
      exited.clientUrls?.join() === replacement.clientUrls?.join(),
  );
  matchReplacements(
    (exited, replacement) => exited.name === replacement.name && !DEFAULT_NAMES.includes(exited.name),
  );
  const possiblyReplaced = matchReplacements(() => true);
  return [
    ...unmatchedExits,
    ...possiblyReplaced.filter(({ ageMs }) => ageMs < REPORT_REPLACED_FOR_MS),
  ].filter(({ hasStopped }) => !hasStopped);
}
