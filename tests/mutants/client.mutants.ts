import type { Mutant } from "./mutant";

const POLICY = "libs/client/src/policy";
const SEEDS = {
  suites: ["client-policy"],
  unsimulated: "only the seeds of client-policy.spec.ts run the client library",
} as const;
/** Few seeds have a write in flight at the right moment, so a change of the timing may hide these from the fixed ones. */
const SPECS_OR_SEEDS = { ...SEEDS, suites: ["unit:client/broker-choice", "client-policy"] } as const;

/** Planted bugs in the client library's policy for connections and retries. */
export const CLIENT_MUTANTS: readonly Mutant[] = [
  {
    name: "client-never-moves",
    breaks: "a client leaves a member without quorum for one that serves",
    file: `${POLICY}/broker-choice.ts`,
    find: "() => moveIf(() => true)",
    replace: "() => moveIf(() => false)",
    ...SEEDS,
  },
  {
    name: "move-resends-writes",
    breaks: "a write that was in flight during a move is not sent again",
    file: `${POLICY}/moving-transport.ts`,
    find: "if (!request.isWrite) request.end(BROKEN);",
    replace: 'request.end({ kind: "not-sent" });',
    ...SPECS_OR_SEEDS,
  },
  {
    name: "move-reports-writes-as-definite",
    breaks: "a write on a connection that is given up has an unknown outcome",
    file: `${POLICY}/moving-transport.ts`,
    find: "for (const request of [...this.#pending]) request.end(BROKEN);",
    replace: 'for (const request of [...this.#pending]) request.end({ kind: "no-responders" });',
    ...SPECS_OR_SEEDS,
  },
  {
    name: "no-pause-without-a-leader",
    breaks: "writes wait in the client while there is no leader",
    file: `${POLICY}/lane.ts`,
    find: 'this.#isPaused = end === "no-leader";',
    replace: "this.#isPaused = false;",
    ...SPECS_OR_SEEDS,
  },
  {
    name: "slow-step-counts-as-lost",
    breaks: "a cluster that stalls gets hardly any more requests",
    file: `${POLICY}/lane.ts`,
    find: "if (flight.number < this.#newestAnswered) return true;",
    replace: "return true;",
    ...SEEDS,
  },
  {
    name: "restore-check-ignores-the-mark",
    breaks: "a watch notices a restore that keeps the cluster id",
    file: "libs/client/src/watch/restore-check.ts",
    find: " || differ(known?.lineageMark, origin.lineageMark)",
    replace: "",
    suites: ["unit:client/restore-check"],
    unsimulated: "no simulation restores a cluster under a watch of the client library",
  },
];
