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
 * Returns the paragraphs of the card for backups. Agents report their own work, and the timeline has what was done by hand.
 *
 * @param events Oldest first.
 * @param now By the gateway's clock, which may be behind the agent's.
 */
export function backupLines(
  reports: BackupReports,
  events: readonly ClusterEvent[],
  now: number,
): BackupLine[] {
  const { backups: agent } = reports;
  const ageOf = (time: number): string => durationText(Math.max(0, now - time) / 1000);
  const why = agent && unconfirmedText(agent);
  return [
    ...(why === undefined ? [] : [{ text: `Backups are unconfirmed: ${why}.`, isFailure: true }]),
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
  const ofAgent =
    last && `The last backup is ${ageOf(last.createdAt)} old, and has revision ${last.revision}.`;
  const made = events.findLast(({ kind }) => kind === "backup");
  const isLater =
    made !== undefined && (!last || (made.time > last.createdAt && made.id !== `backup/${last.id}`));
  // A running agent knows what its target has now. An event only says what was once made, perhaps elsewhere.
  if (agent)
    return [
      ofAgent ?? "The agent has no backup yet.",
      ...(isLater ? [`${ageOf(made.time)} ago, ${made.text}.`] : []),
    ].join(" ");
  return isLater
    ? `The last backup is ${ageOf(made.time)} old: ${made.text}.`
    : (ofAgent ?? "No backup is known.");
}

function verificationLine(
  { backups: agent, reportedBackups }: BackupReports,
  events: readonly ClusterEvent[],
  ageOf: (time: number) => string,
): BackupLine {
  const manual = events
    .filter(({ kind }) => kind === "backup-verified" || kind === "backup-verification-failed")
    .map(({ time, kind }) => ({ at: time, hasPassed: kind === "backup-verified", how: ", by hand" }));
  const ofAgents = [agent?.lastVerification, reportedBackups?.lastVerification].flatMap((each) =>
    each ? { ...each, how: "" } : [],
  );
  const [last] = [...manual, ...ofAgents].sort((a, b) => b.at - a.at);
  if (last === undefined) return { text: "No verification is known." };
  return {
    text: `The last verification ${last.hasPassed ? "passed" : "failed"} ${ageOf(last.at)} ago${last.how}.`,
    isFailure: !last.hasPassed,
  };
}

function agentText(facts: BackupFacts): string {
  const { target, late, lastFailure, continuous } = facts;
  const lag = backupLagText(facts);
  const sentences = [
    lag ? `${lag[0]!.toUpperCase()}${lag.slice(1)}.` : "",
    `${continuous ? "Continuous backups" : "Backups"} go to ${target}.`,
    late ? "The next one is late." : "",
    lastFailure ? `The last failure: ${lastFailure.reason}.` : "",
  ];
  return sentences.filter(Boolean).join(" ");
}
