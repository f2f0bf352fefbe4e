import { diskFaultsEnvironment } from "../../../harness/disk-faults";
import { preloadingAvailable, mergeEnvironments } from "../../../harness/preloaded-library";
import type { Nemesis, NemesisContext } from "../nemesis";
import { compaction, membership, moveLeader } from "./administration";
import { clockJump, environmentWithClock } from "./clock-jump";
import { corruption } from "./corruption";
import { blackholeUntilSnapshot, LOG_KEEP_ENTRIES, minorityWakes } from "./known-failures";
import { diskFull, fsyncFailure, lyingDisks, powerLoss, slowSync } from "./disk";
import { freeze } from "./freeze";
import { kill, restartStorm } from "./kill";
import { partition, slowLinks } from "./partition";

export type NemesisFactory = (context: NemesisContext) => Nemesis;

/** All faults, by their names for `--fault`. */
export const NEMESES = {
  "kill-one": (context) => kill(context, "one"),
  "kill-leader": (context) => kill(context, "leader"),
  "kill-minority": (context) => kill(context, "minority"),
  "kill-majority": (context) => kill(context, "majority"),
  "kill-all": (context) => kill(context, "all"),
  "kill-broker": (context) => kill(context, "broker"),
  "kill-gateway": (context) => kill(context, "gateway"),
  "kill-fanout": (context) => kill(context, "fanout"),
  "restart-storm": restartStorm,
  "pause-one": (context) => freeze(context, "one"),
  "pause-leader": (context) => freeze(context, "leader"),
  "pause-minority": (context) => freeze(context, "minority"),
  "pause-majority": (context) => freeze(context, "majority"),
  "pause-all": (context) => freeze(context, "all"),
  "pause-broker": (context) => freeze(context, "broker"),
  "pause-gateway": (context) => freeze(context, "gateway"),
  "pause-fanout": (context) => freeze(context, "fanout"),
  "partition-member": (context) => partition(context, "member"),
  "partition-leader": (context) => partition(context, "leader"),
  "partition-route": (context) => partition(context, "route"),
  "partition-broker": (context) => partition(context, "broker"),
  "partition-gateway": (context) => partition(context, "gateway"),
  "partition-direct": (context) => partition(context, "direct"),
  "slow-member": (context) => slowLinks(context, "member"),
  "slow-leader": (context) => slowLinks(context, "leader"),
  "slow-route": (context) => slowLinks(context, "route"),
  "slow-direct": (context) => slowLinks(context, "direct"),
  corruption,
  membership,
  "move-leader": moveLeader,
  compaction,
  "power-loss-one": (context) => powerLoss(context, "one"),
  "power-loss-leader": (context) => powerLoss(context, "leader"),
  "power-loss-majority": (context) => powerLoss(context, "majority"),
  "power-loss-all": (context) => powerLoss(context, "all"),
  "fsync-failure": fsyncFailure,
  "slow-sync": slowSync,
  "disk-full": diskFull,
  "clock-jump-one": (context) => clockJump(context, "one"),
  "clock-jump-leader": (context) => clockJump(context, "leader"),
  "clock-jump-all": (context) => clockJump(context, "all"),
  "minority-wakes": minorityWakes,
  "blackhole-until-snapshot": blackholeUntilSnapshot,
} satisfies Record<string, NemesisFactory>;

/** Faults that no store survives. The checkers must find them. */
export const PLANTED = { "lying-disks": lyingDisks } satisfies Record<string, NemesisFactory>;

export type Fault = keyof typeof NEMESES | keyof typeof PLANTED;

export function nemesisOf(fault: Fault, context: NemesisContext): Nemesis {
  return { ...NEMESES, ...PLANTED }[fault](context);
}

/**
 * Faults that can be healed only while the other members are sound. They start first and end last, and the
 * next one waits until the former victim has recovered.
 */
export const HEALED_LAST: ReadonlySet<Fault> = new Set<Fault>([
  "corruption",
  "membership",
  "blackhole-until-snapshot",
]);

/** Flags of every raft-node in chaos tests. */
export const NODE_FLAGS: readonly string[] = ["--snapshot-catchup-entries", `${LOG_KEEP_ENTRIES}`];

/** Faults that need the library for disk faults: Linux with a C compiler. */
const ON_FAULTY_DISKS: ReadonlySet<Fault> = new Set<Fault>([
  "power-loss-one",
  "power-loss-leader",
  "power-loss-majority",
  "power-loss-all",
  "fsync-failure",
  "slow-sync",
  "disk-full",
  "minority-wakes",
  "lying-disks",
]);

const ON_SET_CLOCKS: ReadonlySet<Fault> = new Set<Fault>([
  "clock-jump-one",
  "clock-jump-leader",
  "clock-jump-all",
]);

/** The faults that this machine supports. */
export function possibleFaults(): readonly Fault[] {
  const all = Object.keys(NEMESES) as Fault[];
  const needsLibrary = (fault: Fault): boolean => ON_FAULTY_DISKS.has(fault) || ON_SET_CLOCKS.has(fault);
  return preloadingAvailable() ? all : all.filter((fault) => !needsLibrary(fault));
}

/** Environment of the raft-node `name`, whose directory is in `membersDir`. */
export function nodeEnvironment(
  faults: readonly Fault[],
  membersDir: string,
  name: string,
): Readonly<Record<string, string>> {
  return mergeEnvironments([
    ...(faults.some((fault) => ON_FAULTY_DISKS.has(fault)) ? [diskFaultsEnvironment(membersDir)] : []),
    ...(faults.some((fault) => ON_SET_CLOCKS.has(fault)) ? [environmentWithClock(membersDir, name)] : []),
  ]);
}
