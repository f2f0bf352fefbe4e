import type { Mutant } from "./mutant";

const CHANGES = "libs/queue/src/job-changes.ts";
const unsimulated = "the simulation of the cluster has no work queue";

/** Planted bugs in what an operator does to a work queue. */
export const QUEUE_MUTANTS: readonly Mutant[] = [
  {
    name: "take-ignores-pause",
    breaks: "no take succeeds while a queue is paused",
    file: "libs/client/src/queue/queue-keys.ts",
    find: "[this.isReady(job), this.#isNotPaused]",
    replace: "[this.isReady(job)]",
    suites: ["unit:client/queue/pause"],
    unsimulated,
  },
  {
    name: "cancel-deletes-running-job",
    breaks: "a running job is never cancelled",
    file: CHANGES,
    find: 'if (stateOf(job) === "running") return false;',
    replace: "",
    suites: ["unit:client/queue/stored-jobs"],
    unsimulated,
  },
  {
    name: "reschedule-keeps-old-delay",
    breaks: "a rescheduled job is due once, at its new time",
    file: CHANGES,
    find: "deleteAll(tx, [ready, taken, delayed]);",
    replace: "deleteAll(tx, [ready, taken]);",
    suites: ["unit:client/queue/stored-jobs"],
    unsimulated,
  },
  {
    name: "list-takes-any-cursor",
    breaks: "a cut cursor doesn't look like the end of a list",
    file: "libs/queue/src/page-cursor.ts",
    find: "cursor === encodeCursor(state, cursorPosition(cursor))",
    replace: "true",
    suites: ["unit:client/queue/job-list"],
    unsimulated,
  },
];
