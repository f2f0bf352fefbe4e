/** The options for printing the plan of `quorate undelete`. */
import { binaryString, EMPTY_BYTES } from "@quorate/base";
import type { KeyValue } from "@quorate/client";
import { compareValues, describeObject, differenceLines, type Comparison } from "@quorate/kubernetes";
import { differencesJson } from "../../output/differences";
import { keyValueFields } from "../../output/kv-fields";
import { keyValueJson } from "../../output/kv-json";
import {
  fieldLines,
  renderInChunks,
  jsonLineChunks,
  table,
  textLine,
  textLines,
  withoutZeros,
  type JsonObject,
  type OutputFormat,
} from "../../output/output-format";
import { timeCell, timeJson } from "../../output/revision-times";
import type { PastKeys } from "../past/past-keys";
import type { DetailedUndoPlan } from "./read-plan";
import { confirmationsOf } from "./undo-plan";
import { isWrite, keyCountText, listKeyNames, withValue, type UndoAction, type UndoStep } from "./undo-step";

export interface PlanView {
  readonly format: OutputFormat;
  readonly showSecrets?: boolean | undefined;
  /**
   * The plan's name, which the user can pass to `--plan`. `undefined` if the command only restores deleted
   * keys, without `--as-of`. The output then lists only the keys that come back, and shows a revision for
   * each instead of an action.
   */
  readonly name: string | undefined;
  /**
   * The deleted keys with the revisions and times of their deletion, if they were found in the cluster's
   * history.
   */
  readonly deletions?: PastKeys["deletions"];
}

/** For each action that skips a key, the explanation that is printed after the number of such keys. */
const SKIP_TEXTS: Readonly<Partial<Record<UndoAction, string>>> = {
  managed: "left to Kubernetes, because controllers write them. Live Jobs, Pods and Leases always stay.",
  rerun: "left alone, because Kubernetes may run a Job or Pod a second time. --rerun PREFIX allows that.",
  anew:
    "left alone, because they were created anew, and are other objects now. " +
    "--replace PREFIX overwrites them, but Kubernetes then deletes what belongs to the new ones, such as the volume of a claim.",
  orphan:
    "left alone, because an owner or their namespace is gone, so Kubernetes would delete them. " +
    "An encrypted object hides its owner, so there this is a precaution, which --replace PREFIX overrides.",
  harmful:
    "left alone, because the old value has a deletionTimestamp, would part a volume and its claim, or would rewind a status that can't be read. " +
    "To undo a deletion, give --as-of a time before it began. --replace PREFIX writes the old value in any case.",
  leased: "can't come back: the lease has expired, or the key is a place in a lock.",
  changed: "changed after the plan, and won't be written.",
};

export function renderUndoPlan(
  { pastRevision, steps, hazards }: Pick<DetailedUndoPlan, "pastRevision" | "steps" | "hazards">,
  viewOptions: PlanView,
): Iterable<Uint8Array> {
  const { name, deletions } = viewOptions;
  const listsOnlyDeletedKeys = name === undefined;
  // Recreated objects are listed last, apart from the others.
  const sortRank = ({ isRecreated, object }: UndoStep): number =>
    Number(isRecreated === true && object !== undefined);
  const listedSteps = listsOnlyDeletedKeys
    ? steps.filter(isWrite)
    : steps.toSorted((a, b) => sortRank(a) - sortRank(b));
  const deletionOf = ({ past }: UndoStep) =>
    deletions?.get(binaryString(past.key)) ?? { revision: pastRevision, time: undefined };
  const revisionOrActionLabel = (step: UndoStep): string =>
    listsOnlyDeletedKeys ? `${deletionOf(step).revision}` : `${isWrite(step) ? "" : "skip-"}${step.action}`;
  const requiredConfirmFlags = hazards.length > 0 ? confirmationsOf(hazards) : undefined;
  switch (viewOptions.format) {
    case "simple":
      return renderInChunks(listedSteps, (step) =>
        textLine(`${revisionOrActionLabel(step)} ${step.past.keyText}`),
      );
    case "json":
      return listsOnlyDeletedKeys
        ? jsonLineChunks({ confirm: requiredConfirmFlags }, "deleted", listedSteps, (step) => ({
            revision: deletionOf(step).revision,
            prev_kv: keyValueJson(redactedKeyValue(step, viewOptions)),
            ...hiddenFlagJson(step, viewOptions),
            ...timeJson(deletionOf(step).time),
          }))
        : jsonLineChunks(
            { plan: name, revision: pastRevision, confirm: requiredConfirmFlags },
            "keys",
            listedSteps,
            (step) => ({
              action: revisionOrActionLabel(step),
              kv: keyValueJson(redactedKeyValue(step, viewOptions)),
              ...(step.isRecreated === true && { created_anew: true }),
              ...(step.isUncertain === true && { uncertain: true }),
              ...hiddenFlagJson(step, viewOptions),
              ...differencesJsonOf(step, viewOptions),
            }),
          );
    case "fields":
      return renderInChunks(listedSteps, (step) =>
        fieldLines([
          listsOnlyDeletedKeys
            ? ["DeletedRevision", deletionOf(step).revision]
            : ["Action", revisionOrActionLabel(step)],
          ...keyValueFields(redactedKeyValue(step, viewOptions), listsOnlyDeletedKeys ? "Prev" : ""),
        ]),
      );
    case "table": {
      const tableRows = listedSteps.map((step) => [
        [
          revisionOrActionLabel(step),
          ...(step.isRecreated ? ["(created anew)"] : []),
          ...(step.isUncertain ? ["(uncertain)"] : []),
        ],
        step.past.keyText,
        valueText(step, viewOptions).split("\n"),
        ...(listsOnlyDeletedKeys ? [timeCell(deletionOf(step).time)] : []),
      ]);
      const firstColumnTitle = listsOnlyDeletedKeys ? `${deletions ? "DELETED" : "EXISTED"} AT` : "ACTION";
      return [
        table([firstColumnTitle, "KEY", "VALUE", ...(listsOnlyDeletedKeys ? ["WHEN"] : [])], tableRows),
      ];
    }
  }
}

/**
 * Renders what the undo would change in each existing key, in the format of `quorate changes`. The
 * differences are kept out of the list of keys, because scripts parse that list.
 */
export function renderDifferences(steps: readonly UndoStep[], viewOptions: PlanView): Iterable<Uint8Array> {
  return renderInChunks(steps, (step) => {
    const comparison = compareLiveWithPast(step, viewOptions);
    if (comparison === undefined) return EMPTY_BYTES;
    const lines = [
      ...comparison.differences.flatMap(differenceLines),
      ...(comparison.note ? [comparison.note] : []),
    ];
    return textLines([`${step.past.keyText}, now -> then:`, ...lines.map((line) => `    ${line}`)]);
  });
}

function compareLiveWithPast(
  { action, past, live, object }: UndoStep,
  { showSecrets }: PlanView,
): Comparison | undefined {
  if (live === undefined || !["overwrite", "uncertain", "harmful"].includes(action)) return undefined;
  return compareValues(past.keyText, live.value, past.value, { showSecrets, prefix: object?.prefix });
}

function valueText({ past, object }: UndoStep, { showSecrets }: PlanView): string {
  const objectDescription = describeObject(past.keyText, past.value, { showSecrets, prefix: object?.prefix });
  return objectDescription === undefined
    ? past.text
    : objectDescription.text.trimEnd() || objectDescription.title;
}

/**
 * Returns true if a value contains the data of a Kubernetes Secret, which must be hidden. To save time, the
 * value is decoded only if the key or the raw value mentions a Secret.
 */
function mustHideValue({ past, object }: UndoStep, { showSecrets }: PlanView): boolean {
  if (showSecrets === true) return false;
  const { keyText, value } = past;
  if (
    !keyText.includes("secrets/") &&
    !Buffer.from(value.buffer, value.byteOffset, value.length).includes("Secret")
  )
    return false;
  return describeObject(keyText, value, { prefix: object?.prefix })?.hasHidden === true;
}

/**
 * Returns the key-value to print in machine-readable formats. The value is emptied if it contains the data of
 * a Kubernetes Secret.
 */
function redactedKeyValue(step: UndoStep, view: PlanView): KeyValue {
  return mustHideValue(step, view) ? withValue(step.past, EMPTY_BYTES) : step.past;
}

function hiddenFlagJson(step: UndoStep, view: PlanView): JsonObject {
  return withoutZeros({ hidden: mustHideValue(step, view) });
}

function differencesJsonOf(step: UndoStep, view: PlanView): JsonObject {
  const comparison = compareLiveWithPast(step, view);
  return comparison === undefined ? {} : differencesJson(comparison);
}

export function planSummaryLines(plan: DetailedUndoPlan, { source }: PastKeys, { name }: PlanView): string[] {
  const { pastRevision, isRevisionInexact, steps, unchangedKeyCount, newerKeyCount } = plan;
  const stepsWith = (action: UndoAction): UndoStep[] => steps.filter((step) => step.action === action);
  const summaryLine = (matchingSteps: readonly UndoStep[], text: string): string[] =>
    matchingSteps.length === 0
      ? []
      : [`${keyCountText(matchingSteps.length)} ${text} (${listKeyNames(matchingSteps)})`];
  const createSteps = stepsWith("create");
  const overwriteSteps = stepsWith("overwrite");
  const writeSteps = [...createSteps, ...overwriteSteps];
  const recreatedKeySteps = overwriteSteps.filter(({ isRecreated }) => isRecreated);
  const stepsWithDeletionTimestamp = writeSteps.filter(({ object }) => object?.isBeingDeleted);
  const lines = Object.entries(SKIP_TEXTS).flatMap(([action, text]) =>
    summaryLine(stepsWith(action as UndoAction), text),
  );
  if (name !== undefined)
    lines.unshift(
      `Back to revision ${pastRevision}, from the ${source}: ${keyCountText(createSteps.length)} to create, ${overwriteSteps.length} to overwrite, ${unchangedKeyCount} unchanged.`,
    );
  else if (source === "backups")
    lines.unshift(
      `The backup was read at revision ${pastRevision}. For keys that were gone by then, give an earlier --to-revision or --to-time.`,
    );
  if (recreatedKeySteps.length > 0)
    lines.push(
      `To be overwritten although they were created anew: ${keyCountText(recreatedKeySteps.length)} (${listKeyNames(recreatedKeySteps)}).`,
    );
  if (recreatedKeySteps.some(({ object }) => object))
    lines.push("Kubernetes will delete what belongs to the new objects, such as the volume of a claim.");
  for (const { past } of stepsWithDeletionTimestamp.slice(0, 1))
    lines.push(
      `${past.keyText} ${stepsWithDeletionTimestamp.length === 1 ? "has" : `and ${stepsWithDeletionTimestamp.length - 1} more have`} a deletionTimestamp, so Kubernetes will delete them again. ` +
        "If that deletion is the mistake, give --as-of a time or revision before it began.",
    );
  if (name === undefined && writeSteps.some(({ object }) => object?.isEncrypted))
    lines.push(
      "Some values are encrypted. If they have a deletionTimestamp, Kubernetes will delete them again. --as-of can go further back.",
    );
  return [
    ...lines,
    ...summaryLine(
      writeSteps.filter(({ leaseHandling }) => leaseHandling === "ended"),
      "whose lease has ended will be written without a lease. Such keys stay until they are deleted.",
    ),
    ...summaryLine(
      [...overwriteSteps, ...stepsWith("uncertain")].filter(({ isUncertain }) => isUncertain),
      "may have had a later value by then, because that time is not known exactly. --yes alone doesn't overwrite them.",
    ),
    ...summaryLine(
      isRevisionInexact ? createSteps : [],
      `to create may have been changed or deleted between revision ${pastRevision} and then, because that time is not known exactly.`,
    ),
    ...(newerKeyCount > 0 ? [`${keyCountText(newerKeyCount)} didn't exist then, and won't be deleted.`] : []),
  ];
}
