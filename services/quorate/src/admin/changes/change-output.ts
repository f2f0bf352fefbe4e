/** The text and the JSON of `quorate changes`. */
import { formatUtcSecond, revisionTimeText, type RevisionTime } from "@quorate/inspection";
import { differenceLines } from "@quorate/kubernetes";
import { differencesJson } from "../../output/differences";
import { jsonLine, textLines, withoutZeros } from "../../output/output-format";
import { timeJson } from "../../output/revision-times";
import type { ChangeReport, ShownChange } from "./change-report";
import type { Gap } from "./past-item";
import type { UndoAdvice } from "./undo-commands";

/**
 * A range of revisions whose writes are unknown, with the period in which they were written, if that is
 * known.
 */
export type TimedGap = Gap & { readonly time: RevisionTime | undefined };

/** The input for the last lines of the output: the counts of changes, and the suggested undo commands. */
export interface ChangesSummary {
  readonly report: ChangeReport;
  readonly undo: UndoAdvice;
  /** True if the changes come from comparing a snapshot file with the cluster. */
  readonly isSnapshot: boolean;
}

/** Formats the items of `quorate changes` for standard output. */
export interface ChangeOutput {
  change(change: ShownChange): Uint8Array;
  gap(gap: TimedGap): Uint8Array;
  /** Formats the last lines of the output, after all changes. */
  end(summary: ChangesSummary): Uint8Array;
}

/** A write time whose uncertainty exceeds this is printed with its margin of error. */
const TIME_UNCERTAINTY_THRESHOLD_MS = 3000;

export class TextOutput implements ChangeOutput {
  #lastPrintedDay: string | undefined;

  change({ time, revision, subject, action, writer, note, differences }: ShownChange): Uint8Array {
    const [, day, timeOfDay, errorMarginText] =
      /^(.*)T(.*)Z(.*)$/.exec(time ? revisionTimeText(time) : "") ?? [];
    const dayHeading = day === undefined || day === this.#lastPrintedDay ? [] : [`${day} (UTC)`];
    this.#lastPrintedDay = day ?? this.#lastPrintedDay;
    const columns = [
      time &&
        `${timeOfDay}${time.latest - time.earliest > TIME_UNCERTAINTY_THRESHOLD_MS ? errorMarginText : ""}`,
      revision === undefined ? undefined : `rev ${revision}`,
      subject,
      writer === undefined ? action : `${action} by ${writer}`,
    ];
    const detailLines = [
      ...(note === undefined ? [] : [`(${note})`]),
      ...differences.flatMap(differenceLines),
    ];
    return textLines([
      ...dayHeading,
      columns.filter(Boolean).join("  "),
      ...detailLines.map((line) => `    ${line}`),
    ]);
  }

  gap({ after, until, reason, time }: TimedGap): Uint8Array {
    const revisionsText = after + 1 === until ? `revision ${until}` : `revisions ${after + 1} to ${until}`;
    const periodText =
      time === undefined ? "" : ` (${formatUtcSecond(time.earliest)} to ${formatUtcSecond(time.latest)})`;
    return textLines([
      `GAP: the changes of ${revisionsText}${periodText} are unknown. ${reason.replace(/\.?$/, ".")}`,
    ]);
  }

  end({ report, undo: { commands }, isSnapshot }: ChangesSummary): Uint8Array {
    const firstChangeText = report.beginsWithCreation
      ? "the first of these that is no creation"
      : "the first of these";
    const introText = isSnapshot ? "To go back to the snapshot:" : `To go back to before ${firstChangeText}:`;
    if (commands.length <= 1) return textLines(commands.map((command) => `${introText} ${command}`));
    return textLines([introText, ...commands.map((command) => `  ${command}`)]);
  }
}

/** One line of JSON for each change and gap, and one at the end. */
export const JSON_OUTPUT: ChangeOutput = {
  change: (change) => {
    const { action, revision, time, key, kind, writer } = change;
    return jsonLine({
      type: action,
      revision,
      ...timeJson(time),
      key,
      kind,
      writer,
      ...differencesJson(change),
    });
  },
  gap: ({ after, until, reason, time }) =>
    jsonLine({
      type: "gap",
      first_revision: after + 1,
      last_revision: until,
      ...timeJson(time),
      reason,
    }),
  end: ({ report: { counts, noise, noiseFields, gaps }, undo }) =>
    jsonLine({
      type: "summary",
      ...counts,
      gaps,
      left_out: { leases: noise.lease, events: noise.event, status: noise.status, fields: noiseFields },
      undo: undo.commands,
      ...withoutZeros({ undo_is_wider: undo.isWider && undo.commands.length > 0 }),
    }),
};

/**
 * Returns the hints that are printed after the changes, such as what was left out.
 *
 * @param hasUntilFlag True if `--until` was given, so that later changes may exist.
 */
export function closingHints({ report, undo }: ChangesSummary, hasUntilFlag: boolean): string[] {
  const { counts, noise, noiseFields, hasHidden, gaps } = report;
  const noChangesText = gaps === 0 ? "No changes were found." : "No changes were found outside the gaps.";
  const hints = counts.created + counts.modified + counts.deleted === 0 ? [noChangesText] : [];
  const omittedCountTexts = [
    countPhrase(noise.lease, "write", "of leases"),
    countPhrase(noise.event, "write", "of events"),
    countPhrase(noise.status, "write", "of only status or managedFields"),
    countPhrase(noiseFields, "field", "of status or bookkeeping in the changes shown"),
  ].flat();
  if (omittedCountTexts.length > 0)
    hints.push(`Left out: ${omittedCountTexts.join(", ")}. --show-noise shows them.`);
  if (hasHidden) hints.push("The data of Secrets is hidden. --show-secrets shows it.");
  if (undo.commands.length === 0)
    return undo.isWider ? [...hints, "For a command that undoes them, give a namespace or a prefix."] : hints;
  const undoHints = [
    "The undo shows its plan, and writes only with --yes.",
    ...(undo.isWider ? ["It also puts back the other objects of the namespace."] : []),
    ...(hasUntilFlag ? ["It also undoes the changes after --until."] : []),
    ...(gaps > 0 ? ["It also undoes the changes in later gaps."] : []),
    ...(counts.created > 0 ? ["It doesn't delete what was created."] : []),
  ];
  return [...hints, undoHints.join(" ")];
}

function countPhrase(count: number, noun: string, suffix: string): string[] {
  return count === 0 ? [] : [`${count} ${noun}${count === 1 ? "" : "s"} ${suffix}`];
}
