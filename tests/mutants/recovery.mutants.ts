import type { Mutant } from "./mutant";

const SEEDS = {
  suites: ["recovery"],
  unsimulated: "only the seeds of recovery.spec.ts lose their quorum for good",
} as const;

/** Planted bugs in `quorate recover` and `quorate site failover`. */
export const RECOVERY_MUTANTS: readonly Mutant[] = [
  {
    name: "unused-failover-wipes-production",
    breaks: "a cluster that has served on keeps the writes that it took after the recovery intent",
    file: "libs/lifecycle/src/observations/successors.ts",
    find: "lossConfirmedUntil: ownAsAncestor.replacedAt",
    replace: "lossConfirmedUntil: Infinity",
    ...SEEDS,
  },
  {
    name: "used-failover-is-cancelled",
    breaks: "a successor that has taken writes never goes back by itself",
    file: "libs/state-machine/src/run-command.ts",
    find: "store.membership.markUsed();",
    replace: ";",
    ...SEEDS,
  },
  {
    name: "lease-outlives-a-loss",
    breaks: "a lease from before a recovery can't be renewed",
    file: "services/raft-node/src/leases/lease-keeper.ts",
    find: " || lease.sequence <= (this.options.lossIndex || -1)",
    replace: "",
    ...SEEDS,
  },
  {
    name: "follower-takes-no-failover",
    breaks: "a failover whose source is lost can be repeated",
    file: "services/raft-node/src/raft-node.ts",
    find: "this.#ticksWaitingForRecoverySource === RECOVERY_SOURCE_WAIT_TICKS",
    replace: "false",
    ...SEEDS,
  },
  {
    name: "follower-waits-for-a-lost-source",
    breaks: "a member that has followed a lost recovery joins the next one",
    file: "libs/lifecycle/src/start/with-data.ts",
    find: "startInput.elapsedMs >= RECOVERED_LEADER_WAIT_MS",
    replace: "false",
    ...SEEDS,
  },
  {
    name: "repeated-recovery-leaves-two-clusters",
    breaks: "of two recoveries of one cluster, only one goes on",
    file: "libs/lineage/src/rank-clusters.ts",
    find: "return areRecoveriesOfSameCluster(successor, own)",
    replace: "return false",
    ...SEEDS,
  },
  {
    name: "failover-ignores-a-reachable-voter",
    breaks: "a failover keeps the newer entries of every member that responds",
    file: "services/raft-node/src/sites/failover-rules.ts",
    find: "const mayUseOtherSites = evidenceOfLiveCluster === undefined;",
    replace: "const mayUseOtherSites = false;",
    ...SEEDS,
  },
  {
    name: "recovery-repeats-revisions",
    breaks: "a recovered cluster begins above all revisions that clients have seen",
    file: "libs/state-machine/src/run-command.ts",
    find: "Math.max(revision, session.revision + 1)",
    replace: "session.revision + 1",
    ...SEEDS,
  },
];
