import type { Mutant } from "./mutant";

const UNDO = { suites: ["kubernetes-undo"], unsimulated: "it has no controllers of Kubernetes" } as const;
const WRITE_ORDER = "services/quorate/src/admin/undelete/write-order.ts";

/** Planted bugs by which an undo makes Kubernetes destroy something. */
export const UNDO_MUTANTS: readonly Mutant[] = [
  {
    name: "undo-overwrites-new-object",
    breaks: "an undo leaves an object alone that was created anew",
    file: "services/quorate/src/admin/undelete/undo-step.ts",
    find: "if (isProtected && current!.createRevision <= plannedAt)",
    replace: "if (false)",
    ...UNDO,
  },
  {
    name: "undo-claim-after-controller",
    breaks: "a StatefulSet can't replace a claim that an undo brings back",
    file: WRITE_ORDER,
    // Owners still come first. Otherwise the order is that of creation, which begins with the namespace.
    find: "const stages = [[...plain, ...upper], stageOf(waits), packed(opening, NESTED)];",
    replace: `const dueAt = (step) => Math.max(step.past.createRevision, ...owners.get(step).map((owner) => dueAt(owner) + 0.5));
      const stages = [packed(objects.toSorted((a, b) => dueAt(a) - dueAt(b)).map((step) => [step]), PLAIN)];`,
    ...UNDO,
  },
  {
    name: "undo-dependant-before-owner",
    breaks: "an undo brings no object back before its younger owner",
    file: WRITE_ORDER,
    find: "const { owners, relatives } = ownersAmong(objects);",
    replace: "const owners = new Map(objects.map((step) => [step, []])), relatives = owners;",
    ...UNDO,
  },
];
