import type { Mutant } from "./mutant";

const DIRECTORY = "services/quorate/src/admin/undelete";
const unsimulated = "it has no controllers of Kubernetes";
const WITH_KUBERNETES = { suites: ["kubernetes-undo"], unsimulated } as const;
const PLANNER = { suites: ["unit:quorate/undelete"], unsimulated } as const;

/** Mutants by which an undo makes Kubernetes destroy something, or do its work again. */
export const UNDO_MUTANTS: readonly Mutant[] = [
  {
    name: "undo-overwrites-new-object",
    breaks: "an undo leaves an object alone that was recreated",
    file: `${DIRECTORY}/undo-step.ts`,
    find: "object && isRecreated && !isSelectedForReplace && live.createRevision <= plannedAt",
    replace: "false",
    ...WITH_KUBERNETES,
  },
  {
    name: "undo-claim-after-controller",
    breaks: "a StatefulSet can't replace a claim that an undo brings back",
    file: `${DIRECTORY}/write-order.ts`,
    find: ".sort(\n    (a, b) => familySortRank(a) - familySortRank(b),\n  )",
    replace: ".sort((a, b) => familySortRank(b) - familySortRank(a))",
    ...PLANNER,
  },
  {
    name: "undo-dependant-before-owner",
    breaks: "an undo brings no object back before its younger owner",
    file: `${DIRECTORY}/write-order.ts`,
    find: "findOwnerStep(owner) ?? []",
    replace: "[]",
    ...WITH_KUBERNETES,
  },
  {
    name: "undo-overwrites-live-job",
    breaks: "live Jobs, Pods and Leases stay",
    file: `${DIRECTORY}/undo-step.ts`,
    find: "ALWAYS_MANAGED.includes(liveObject.path) || ",
    replace: "",
    ...PLANNER,
  },
  {
    name: "undo-rewinds-status",
    breaks: "a live object keeps its status",
    file: `${DIRECTORY}/undo-step.ts`,
    find: "past: versionToWrite ?? past",
    replace: "past",
    ...PLANNER,
  },
  {
    name: "undo-reruns-job",
    breaks: "a Job that would run again needs the user's choice",
    file: `${DIRECTORY}/undo-step.ts`,
    find: ": object.isUnfinished",
    replace: ": false",
    ...PLANNER,
  },
  {
    name: "undo-repeats-run-of-cron-job",
    breaks: "a CronJob repeats no run that has happened before its deletion",
    file: `${DIRECTORY}/cron-jobs.ts`,
    find: "!hasDueRun(cronJobAtDeletion)",
    replace: "false",
    ...PLANNER,
  },
  {
    name: "undo-competes-with-controller",
    breaks: "a Pod comes back only with its namespace",
    file: `${DIRECTORY}/ownership.ts`,
    find: "!missingNamespaceNames.has(namespace) || isUnfinished",
    replace: "isUnfinished",
    ...PLANNER,
  },
  {
    name: "undo-without-safe-order",
    breaks: "--yes alone writes nothing if no order is safe",
    file: `${DIRECTORY}/undo-plan.ts`,
    find: "...orderHazards(order),",
    replace: "",
    ...PLANNER,
  },
  {
    name: "undo-shares-address",
    breaks: "--yes alone gives no Service a taken address",
    file: `${DIRECTORY}/undo-plan.ts`,
    find: "serviceKeyByAddress.has(address)",
    replace: "false",
    ...PLANNER,
  },
  {
    name: "undo-checks-only-keys-of-secrets",
    breaks: "--yes alone writes no value whose encryption key may be gone",
    file: `${DIRECTORY}/undo-plan.ts`,
    find: "object!.encryptionKey && !usedEncryptionKeys",
    replace: 'object!.path === "secrets" && object!.encryptionKey && !usedEncryptionKeys',
    ...PLANNER,
  },
  {
    name: "undo-trusts-snapshot-of-clone",
    breaks: "a snapshot of another cluster is refused",
    file: "services/quorate/src/admin/past/snapshot-origin.ts",
    find: "!isSameVersion(pair.live, pair.saved)",
    replace: "false",
    suites: ["unit:quorate/snapshot-origin"],
    unsimulated,
  },
];
