// No list says which gateways, fan-outs and agents a cluster should have. So the members remember each
// process that has reported its presence, and this file decides which of the unresponsive ones an operator
// should still be warned about. All times are ages, so no clocks are compared.
import {
  PRESENCE_INTERVAL_MS,
  type BackupRecency,
  type StatusReports,
  type OwnedCredential,
  type ProcessFacts,
} from "@quorate/inspection";
import type { StatusReportWithAge } from "@quorate/wire";
import { parseNewestReports, newestReports } from "./status-reports";

export type Presence = StatusReports["presence"] & { readonly ageMs: number; readonly ageSeconds: number };

const UNRESPONSIVE_AFTER_MS = 3.5 * PRESENCE_INTERVAL_MS;
/**
 * How long a dead process is still reported after one with another name has started. The new one may be its
 * replacement, as in a Deployment, or an addition.
 */
const REPLACED_MS = 10 * 60_000;
/** Unrelated processes share these names. */
const DEFAULT_NAMES = ["kv-gateway", "watch-fanout", "backup-agent"];
const SERVICE_KIND_BY_REPORT = { gateway: "gateway", fanout: "fan-out", backups: "backup agent" } as const;

/** The separate services that the members know of. */
export class SeparateServices {
  readonly all: readonly Presence[];
  readonly running: readonly Presence[];
  /** The services that stopped reporting without a graceful shutdown, and haven't been replaced. */
  readonly dead: readonly Presence[];

  constructor(private readonly reports: readonly StatusReportWithAge[]) {
    // The last two status reports of a service may have the same age, so the age alone can't show that it has
    // stopped.
    const stopped = new Set(
      reports
        .filter((report) => parseNewestReports("presence", [report])[0]?.hasStopped)
        .map(({ sender }) => sender),
    );
    this.all = newestReports("presence", reports).map((report) => ({
      ...parseNewestReports("presence", [report])[0]!,
      ageMs: report.ageMs,
      hasStopped: stopped.has(report.sender),
    }));
    this.running = this.all.filter(isRunning);
    this.dead = findUnreplaced(this.all);
  }

  /**
   * The status reports without those of services that have exited. The members keep these for a while, but
   * they are stale.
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

  /** The newest backup and verification of all agents, whether they run or not. */
  get backups(): BackupRecency | undefined {
    const reports = this.all.flatMap(({ backups }) => backups ?? []);
    if (reports.length === 0) return undefined;
    const lastBackups = reports.flatMap(({ last }) => last ?? []);
    const verified = reports.flatMap(({ lastVerification }) => lastVerification ?? []);
    return {
      last: lastBackups.sort((a, b) => b.createdAt - a.createdAt)[0],
      lastVerification: verified.sort((a, b) => b.at - a.at)[0],
    };
  }

  /**
   * Returns the credentials of the services. That of a dead service is included only if it had expired when
   * the service stopped reporting, because that is the likely cause.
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

function isRunning({ hasStopped, ageMs }: Presence): boolean {
  return !hasStopped && ageMs <= UNRESPONSIVE_AFTER_MS;
}

/**
 * Returns the dead services that haven't been replaced. Each start replaces one earlier exit. The likeliest
 * pairs are matched first, so that the restart of one service doesn't hide the death of another.
 */
function findUnreplaced(all: readonly Presence[]): Presence[] {
  const startAge = ({ ageMs, uptimeMs }: Presence): number => ageMs + uptimeMs;
  // `all` is sorted so that the most recent exit comes first.
  const ended = new Set(all.filter((each) => !isRunning(each)));
  const starts = new Set(all.toSorted((a, b) => startAge(b) - startAge(a)));
  const matchReplacements = (fits: (old: Presence, next: Presence) => boolean): Presence[] =>
    [...ended].filter((old) => {
      const next = [...starts].find(
        (each) => each.kind === old.kind && startAge(each) < old.ageMs && fits(old, each),
      );
      return next !== undefined && starts.delete(next) && ended.delete(old);
    });
  matchReplacements(
    (old, next) =>
      old.name === next.name &&
      old.process.host === next.process.host &&
      old.clientUrls?.join() === next.clientUrls?.join(),
  );
  matchReplacements((old, next) => old.name === next.name && !DEFAULT_NAMES.includes(old.name));
  const replaced = matchReplacements(() => true);
  return [...ended, ...replaced.filter(({ ageMs }) => ageMs < REPLACED_MS)].filter(
    ({ hasStopped }) => !hasStopped,
  );
}
