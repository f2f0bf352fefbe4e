import { backupLagText, durationText, unconfirmedText, type BackupFacts } from "@quorate/inspection";

export interface BackupLine {
  readonly text: string;
  readonly isFailure?: boolean;
}

/** Returns the paragraphs of the card for backups. @param now By the gateway's clock, which may be behind the agent's. */
export function backupLines(facts: BackupFacts, now: number): BackupLine[] {
  const { last, target, late, lastFailure, lastVerification, continuous } = facts;
  const ageOf = (time: number): string => durationText(Math.max(0, now - time) / 1000);
  const why = unconfirmedText(facts);
  const lag = backupLagText(facts);
  const sentences = [
    last
      ? `The last backup is ${ageOf(last.createdAt)} old, and has revision ${last.revision}.`
      : "There is no backup yet.",
    lag ? `${lag[0]!.toUpperCase()}${lag.slice(1)}.` : "",
    `${continuous === true ? "Continuous backups" : "Backups"} go to ${target}.`,
    late ? "The next one is late." : "",
    lastFailure ? `The last failure: ${lastFailure.reason}.` : "",
  ];
  return [
    ...(why === undefined ? [] : [{ text: `Backups are unconfirmed: ${why}.`, isFailure: true }]),
    { text: sentences.filter(Boolean).join(" ") },
    lastVerification
      ? {
          text: `The last verification ${lastVerification.hasPassed ? "passed" : "failed"} ${ageOf(lastVerification.at)} ago.`,
          isFailure: !lastVerification.hasPassed,
        }
      : { text: "No verification is known since the agent started." },
  ];
}
