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

const NO_AGENT = "No backup agent runs. Start one: quorate backup agent --target DIRECTORY.";

/**
 * Returns the paragraphs of the card for backups. Agents report their own work, and the timeline has the
 * manual backups.
 *
 * @param events The timeline, oldest first.
 * @param now By the gateway's clock, which may be behind the agent's.
 */
export function backupLines(
  reports: BackupReports,
  events: readonly ClusterEvent[],
  now: number,
): BackupLine[] {
  const { backups: agent } = reports;
  const ageOf = (time: number): string => durationText(Math.max(0, now - time) / 1000);
  const unconfirmedReason = agent && unconfirmedText(agent);
  return [
    ...(unconfirmedReason === undefined
      ? []
      : [{ text: `Backups are unconfirmed: ${unconfirmedReason}.`, isFailure: true }]),
    { text: lastBackupText(reports, events, ageOf) },
    { text: agent ? agentText(agent) : NO_AGENT },
    verificationLine(reports, events, ageOf),
  ];
}

function lastBackupText(
  { backups: agent, reportedBackups }: BackupReports,
  events: readonly ClusterEvent[],
  ageOf: (time: number) => string,
): string {
  const last = agent ? agent.last : reportedBackups?.last;
  const agentSummary =
    last && `The last backup is ${ageOf(last.createdAt)} old, and has revision ${last.revision}.`;
  const backupEvent = events.findLast(({ kind }) => kind === "backup");
  const isEventNewer =
    backupEvent !== undefined &&
    (!last || (backupEvent.time > last.createdAt && backupEvent.id !== `backup/${last.id}`));
  // A running agent knows what its target contains now. An event only says that a backup was once made,
  // perhaps to another target.
  if (agent)
    return [
      agentSummary ?? "The agent has no backup yet.",
      ...(isEventNewer ? [`${ageOf(backupEvent.time)} ago, ${backupEvent.text}.`] : []),
    ].join(" ");
  return isEventNewer
    ? `The last backup is ${ageOf(backupEvent.time)} old: ${backupEvent.text}.`
    : (agentSummary ?? "No backup is known.");
}

function verificationLine(
  { backups: agent, reportedBackups }: BackupReports,
  events: readonly ClusterEvent[],
  ageOf: (time: number) => string,
): BackupLine {
  const manual = events
    .filter(({ kind }) => kind === "backup-verified" || kind === "backup-verification-failed")
    .map(({ time, kind }) => ({ at: time, hasPassed: kind === "backup-verified", how: ", by hand" }));
  const byAgents = [agent?.lastVerification, reportedBackups?.lastVerification].flatMap((verification) =>
    verification ? { ...verification, how: "" } : [],
  );
  const [last] = [...manual, ...byAgents].sort((a, b) => b.at - a.at);
  if (last === undefined) return { text: "No verification is known." };
  return {
    text: `The last verification ${last.hasPassed ? "passed" : "failed"} ${ageOf(last.at)} ago${last.how}.`,
    isFailure: !last.hasPassed,
  };
}

function agentText(backups: BackupFacts): string {
  const { target, late, lastFailure, continuous } = backups;
  const lag = backupLagText(backups);
  const sentences = [
    lag ? `${lag[0]!.toUpperCase()}${lag.slice(1)}.` : "",
    `${continuous ? "Continuous backups" : "Backups"} go to ${target}.`,
    late ? "The next one is late." : "",
    lastFailure ? `The last failure: ${lastFailure.reason}.` : "",
  ];
  return sentences.filter(Boolean).join(" ");
}
