import type { Mutant } from "./mutant";

const RULES = "services/raft-node/src/healing/heal-rules.ts";
const SCENES = {
  suites: ["healing"],
  unsimulated: "only the seeds of healing.spec.ts wipe disks and have spares",
} as const;

/** Planted bugs in healing. */
export const HEALING_MUTANTS: readonly Mutant[] = [
  {
    name: "healing-asks-only-the-leader",
    breaks: "a member that responds to anybody is not replaced",
    file: "services/raft-node/src/healing/health-tracker.ts",
    find: " && !reachedByPeers.has(member)",
    replace: "",
    ...SCENES,
  },
  {
    name: "healing-removes-first",
    breaks: "the number of voters never falls",
    file: "libs/state-machine/src/membership/change-membership.ts",
    find: "if (!withDeparture.configuration.learners.includes(former)) return addLearner(withDeparture);",
    replace: "",
    ...SCENES,
  },
  {
    name: "healing-keeps-the-old-voter",
    breaks: "a healed cluster has its former size",
    file: RULES,
    find: 'return { standing: "joining", replaces: id };',
    replace: 'return { standing: "joining" };',
    ...SCENES,
  },
  {
    name: "healing-without-limit",
    breaks: "the same member is not replaced again and again",
    file: RULES,
    find: "if (recentDepartures.length < limits.replacementsPerHourMax) return undefined;",
    replace: "return undefined;",
    ...SCENES,
  },
  {
    name: "spare-steps-in-at-once",
    breaks: "a spare waits for the set time",
    file: RULES,
    find: "isUnresponsiveFor(voter.id, limits.spareAfterMs, healInput)",
    replace: "isUnresponsiveFor(voter.id, 0, healInput)",
    ...SCENES,
  },
  {
    name: "removed-learner-never-told",
    breaks: "a member that was replaced comes back",
    file: "services/raft-node/src/healing/removal-check.ts",
    find: "void this.#queryLeader();",
    replace: "",
    ...SCENES,
  },
];
