/** Shows the plan of an undo. */
import { keyValueFields } from "../../output/kv-fields";
import { keyValueJson } from "../../output/kv-json";
import {
  fieldLines,
  inParts,
  jsonLineParts,
  table,
  textLine,
  type OutputFormat,
} from "../../output/output-format";
import type { PastKeys } from "./past-keys";
import { keysText } from "./undelete-writes";
import type { UndoPlan } from "./undo-plan";
import type { UndoAction, UndoStep } from "./undo-step";
import type { WriteOrder } from "./write-order";

const ACTION_TEXTS: Readonly<Record<UndoAction, string>> = {
  create: "create",
  overwrite: "overwrite",
  changed: "skip-changed",
  leased: "skip-leased",
  anew: "skip-anew",
  orphan: "skip-orphan",
  harmful: "skip-harmful",
  uncertain: "skip-uncertain",
};
/** A note names so many keys. `-w json` and `-w table` mark all of them. */
const NAMED_MAX = 10;

const RISK_TEXTS: Readonly<Record<NonNullable<WriteOrder["risk"]>, string>> = {
  encrypted:
    "There is no safe order for these writes: they need several transactions, and encrypted values hide their owners. " +
    "Kubernetes may delete or replace an object meanwhile. To rule that out, stop kube-controller-manager and your operators first",
  "too-large":
    "There is no safe order for these writes: an owner and its dependants don't fit into one transaction, so its controller may replace some. " +
    "To rule that out, stop kube-controller-manager and your operators first",
};

export function orderWarnings({ risk, middleLinks }: WriteOrder): string[] {
  const chain =
    `The garbage collector may delete ${keysText(middleLinks.length)} again, with the dependants, if it remembers an owner as deleted: ${namesOf(middleLinks)}. ` +
    "To rule that out, restart kube-controller-manager first";
  return [...(risk === undefined ? [] : [RISK_TEXTS[risk]]), ...(middleLinks.length === 0 ? [] : [chain])];
}

export function summaryOf(
  { pastRevision, isInexact, steps, unchanged, newer, missesDeletions }: UndoPlan,
  source: PastKeys["source"],
): string[] {
  const all = (action: UndoAction): UndoStep[] => steps.filter((step) => step.action === action);
  const note = (chosen: readonly UndoStep[], text: (keys: string) => string): string[] =>
    chosen.length === 0 ? [] : [text(keysText(chosen.length))];
  const [creates, overwrites] = [all("create"), all("overwrite")];
  const anew = overwrites.filter(({ isAnew }) => isAnew === true);
  const uncertain = [...overwrites, ...all("uncertain")].filter(({ isUncertain }) => isUncertain === true);
  return [
    `Back to revision ${pastRevision}, from the ${source}: ${keysText(creates.length)} to create, ${overwrites.length} to overwrite, ${unchanged} unchanged.`,
    ...note(
      all("anew"),
      (keys) =>
        `Left alone because they were created anew, and are other objects now: ${keys}. ` +
        "--replace PREFIX overwrites them, but Kubernetes then deletes what belongs to the new ones, such as the volume of a claim.",
    ),
    ...note(anew, (keys) => `To be overwritten although they were created anew: ${keys} (${namesOf(anew)}).`),
    ...(anew.some(({ object }) => object !== undefined)
      ? ["Kubernetes will delete what belongs to the new objects, such as the volume of a claim."]
      : []),
    ...note(
      all("orphan"),
      (keys) =>
        `Left alone because an owner is gone, so Kubernetes would delete them: ${keys}. ` +
        "An encrypted object hides its owner, so there this is a precaution, which --replace PREFIX overrides.",
    ),
    ...note(
      all("harmful"),
      (keys) =>
        `Left alone because the old value would delete a live object, or take a volume from its claim: ${keys}. --replace PREFIX overrides this.`,
    ),
    ...note(
      uncertain,
      (keys) =>
        `That time is not known exactly, so ${keys} may have had a later value by then (${namesOf(uncertain)}). --yes alone doesn't overwrite them.`,
    ),
    ...note(
      isInexact ? creates : [],
      (keys) =>
        `That time is not known exactly, so ${keys} to create may have been changed or deleted between revision ${pastRevision} and then (${namesOf(creates)}).`,
    ),
    ...note(
      all("leased"),
      (keys) => `${keys} can't come back: the lease has expired, or the key is a place in a lock.`,
    ),
    ...note(all("changed"), (keys) => `${keys} changed after the plan, and won't be written.`),
    ...(missesDeletions && creates.length > 0
      ? ["The history was compacted after the plan, so keys that were deleted since then come back too."]
      : []),
    ...(newer > 0 ? [`${keysText(newer)} didn't exist then, and won't be deleted.`] : []),
  ];
}

export function namesOf(steps: readonly UndoStep[]): string {
  const names = steps.slice(0, NAMED_MAX).map(({ past }) => past.keyText);
  return [...names, ...(steps.length > NAMED_MAX ? ["…"] : [])].join(", ");
}

/** The objects that were created anew come last, apart from the others. */
export function renderPlan(
  { pastRevision, steps }: UndoPlan,
  name: string,
  format: OutputFormat,
): Iterable<Uint8Array> {
  const isApart = ({ isAnew, object }: UndoStep): number => Number(isAnew === true && object !== undefined);
  const rows = steps.toSorted((one, other) => isApart(one) - isApart(other));
  switch (format) {
    case "simple":
      return inParts(rows, ({ action, past }) => textLine(`${ACTION_TEXTS[action]} ${past.keyText}`));
    case "json":
      return jsonLineParts({ plan: name, revision: pastRevision }, "keys", rows, (step) => ({
        action: ACTION_TEXTS[step.action],
        kv: keyValueJson(step.past),
        ...(step.isAnew === true && { created_anew: true }),
        ...(step.isUncertain === true && { uncertain: true }),
      }));
    case "fields":
      return inParts(rows, ({ action, past }) =>
        fieldLines([["Action", ACTION_TEXTS[action]], ...keyValueFields(past, "")]),
      );
    case "table": {
      const cells = rows.map(({ action, past, isAnew, isUncertain }) => [
        [
          ACTION_TEXTS[action],
          ...(isAnew === true ? ["(created anew)"] : []),
          ...(isUncertain === true ? ["(uncertain)"] : []),
        ],
        past.keyText,
        past.text.split("\n"),
      ]);
      return [table(["ACTION", "KEY", "VALUE"], cells)];
    }
  }
}
