import {
  backupLagText,
  durationText,
  unconfirmedText,
  type BackupFacts,
  type ClusterEvent,
  type OverviewDetails,
} from "@quorate/inspection";

export interface BackupLine {
  readonly text: string;
  readonly isFailure?: boolean;
}

type BackupReports = Pick<OverviewDetails, "backups" | "reportedBackups">;

const NO_BACKUP_AGENT_TEXT = "No backup agent runs. Start one: quorate backup agent --target DIRECTORY.";

/**
 * Returns the paragraphs of the "Backups" card. Automatic backups are known from the backup agents' reports,
 * and manual backups from the timeline.
 *
 * @param events The timeline, oldest first.
 * @param now The current time by the gateway's clock, which may be behind the backup agent's clock.
 */
export function backupLines(
  reports: BackupReports,
  events: readonly ClusterEvent[],
  now: number,
): BackupLine[] {
  const { backups: agentReport } = reports;
  const formatAge = (time: number): string => durationText(Math.max(0, now - time) / 1000);
  const whyUnconfirmed = agentReport && unconfirmedText(agentReport);
  return [
    ...(whyUnconfirmed === undefined
      ? []
      : [{ text: `Backups are unconfirmed: ${whyUnconfirmed}.`, isFailure: true }]),
    { text: lastBackupText(reports, events, formatAge) },
    { text: agentReport ? agentText(agentReport) : NO_BACKUP_AGENT_TEXT },
    verificationLine(reports, events, formatAge),
  ];
}

function lastBackupText(
  { backups: agentReport, reportedBackups }: BackupReports,
  events: readonly ClusterEvent[],
  formatAge: (time: number) => string,
): string {
  const lastBackup = agentReport ? agentReport.last : reportedBackups?.last;
  const lastAgentBackupText =
    lastBackup &&
    `The last backup is ${formatAge(lastBackup.createdAt)} old, and has revision ${lastBackup.revision}.`;
  const backupEvent = events.findLast(({ kind }) => kind === "backup");
  const isEventNewer =
    backupEvent !== undefined &&
    (!lastBackup ||
      (backupEvent.time > lastBackup.createdAt && backupEvent.id !== `backup/${lastBackup.id}`));
  // If a backup agent runs, its report is shown first, because the agent knows what its backup target
  // contains now. A timeline event only says that a backup was once made, perhaps to another target.
  if (agentReport)
    return [
      lastAgentBackupText ?? "The agent has no backup yet.",
      ...(isEventNewer ? [`${formatAge(backupEvent.time)} ago, ${backupEvent.text}.`] : []),
    ].join(" ");
  return isEventNewer
    ? `The last backup is ${formatAge(backupEvent.time)} old: ${backupEvent.text}.`
    : (lastAgentBackupText ?? "No backup is known.");
}

function verificationLine(
  { backups: agentReport, reportedBackups }: BackupReports,
  events: readonly ClusterEvent[],
  formatAge: (time: number) => string,
): BackupLine {
  const manualVerifications = events
    .filter(({ kind }) => kind === "backup-verified" || kind === "backup-verification-failed")
    .map(({ time, kind }) => ({ at: time, hasPassed: kind === "backup-verified", how: ", by hand" }));
  const agentVerifications = [agentReport?.lastVerification, reportedBackups?.lastVerification].flatMap(
    (verification) => (verification ? { ...verification, how: "" } : []),
  );
  const [lastVerification] = [...manualVerifications, ...agentVerifications].sort((a, b) => b.at - a.at);
  if (lastVerification === undefined) return { text: "No verification is known." };
  return {
    text: `The last verification ${lastVerification.hasPassed ? "passed" : "failed"} ${formatAge(lastVerification.at)} ago${lastVerification.how}.`,
    isFailure: !lastVerification.hasPassed,
  };
}

function agentText(agentReport: BackupFacts): string {
  const { target, late, lastFailure, continuous } = agentReport;
  const lagText = backupLagText(agentReport);
  const sentences = [
    lagText ? `${lagText[0]!.toUpperCase()}${lagText.slice(1)}.` : "",
    `${continuous ? "Continuous backups" : "Backups"} go to ${target}.`,
    late ? "The next one is late." : "",
    lastFailure ? `The last failure: ${lastFailure.reason}.` : "",
  ];
  return sentences.filter(Boolean).join(" ");
}
