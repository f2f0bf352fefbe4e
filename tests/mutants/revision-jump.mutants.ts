import type { Mutant } from "./mutant";

const unsimulated =
  "no simulated operator restores, takes over or forces a cluster in the general simulation";

/**
 * Planted bugs in the jump of the revision, and in the refusal of a database that a takeover has left behind.
 */
export const REVISION_JUMP_MUTANTS: readonly Mutant[] = [
  {
    name: "second-jump-passes-the-clock",
    breaks: "a jump stays with the clock, so a later one lands above it",
    file: "libs/state-machine/src/failover-revision.ts",
    find: "revision >= CLOCK_REVISION_MIN\n      ?",
    replace: "false ?",
    suites: ["unit:state-machine/failover-revision"],
    unsimulated,
  },
  {
    name: "revision-jumps-twice",
    breaks: "a second entry of the jump has no effect",
    file: "libs/state-machine/src/run-command.ts",
    find: " && hadPendingRevisionJump)",
    replace: ")",
    suites: ["unit:state-machine/owed-jump"],
    unsimulated,
  },
  {
    name: "owed-jump-is-hashed",
    breaks: "members that have seen different backups have equal effect hashes",
    file: "libs/state-machine/src/membership-session.ts",
    find: "{ ...this.#membership, jumpAbove: undefined }",
    replace: "this.#membership",
    suites: ["unit:state-machine/owed-jump"],
    unsimulated,
  },
  {
    name: "jump-ignores-the-backups",
    breaks: "a jump lands above the highest revision in the target",
    file: "services/raft-node/src/consensus/membership-changes.ts",
    find: "Math.max(revision(), jumpAbove)",
    replace: "revision()",
    suites: ["unit:raft-node/membership-changes"],
    unsimulated,
  },
  {
    name: "reads-before-the-jump",
    breaks: "a state with a pending jump serves only logins",
    file: "services/raft-node/src/server/node-server.ts",
    find: 'kind !== "auth"',
    replace: "false",
    suites: ["unit:raft-node/node-server"],
    unsimulated,
  },
  {
    name: "forced-cluster-keeps-revisions",
    breaks: "--force-new-cluster makes the revision jump",
    file: "services/raft-node/src/startup/force-new-cluster/plan-new-cluster.ts",
    find: "request.keepRevisions !== true",
    replace: "false",
    suites: ["unit:raft-node/plan-new-cluster"],
    unsimulated,
  },
  {
    name: "takeover-of-a-served-etcd-jumps",
    breaks: "a takeover continues the revisions that etcd has served",
    file: "services/member/src/takeover/restored-directory.ts",
    find: "log.last?.term === RESTORED_TERM && ",
    replace: "",
    suites: ["unit:member/restored-directory"],
    unsimulated,
  },
  {
    name: "earlier-bump-counts-again",
    breaks: "only the last restore's --bump-revision replaces the jump",
    file: "services/member/src/takeover/restored-directory.ts",
    find: " && finishedCompaction < revision",
    replace: "",
    suites: ["unit:member/restored-directory"],
    unsimulated,
  },
  {
    name: "restored-stale-database-is-taken-over",
    breaks: "a directory from a stale member/snap/db is refused",
    file: "libs/etcd-data/src/restore/stale-marker.ts",
    find: 'undefined : "same-keys"',
    replace: "undefined : undefined",
    suites: ["unit:etcd-data/stale-mark"],
    unsimulated,
  },
];
