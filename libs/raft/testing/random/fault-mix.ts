import { type Prng, randomChance, randomInteger, randomPick } from "@quorate/base";
import { RAFT_DEFAULTS, type RaftOptions } from "../../src/options";
import type { Configuration, MemberId } from "../../src/types";

/**
 * Probabilities of faults. Each seed picks its own mix: with all faults at once, a cluster hardly ever makes
 * progress.
 */
export interface FaultMix {
  readonly loss: number;
  readonly duplication: number;
  readonly reordering: number;
  /** The fraction of messages that the network delivers very late, as a paused broker does. */
  readonly delay: number;
  /** Probabilities per step. */
  readonly crash: number;
  readonly partition: number;
  readonly pause: number;
  readonly diskStall: number;
  /**
   * The percentage of steps that are ticks. With many ticks, elections are frequent; with few, much happens
   * within one term.
   */
  readonly tick: number;
  readonly diskSpeed: number;
  /** The fraction of inputs that change the membership, and of those that transfer the leadership. */
  readonly change: number;
  readonly transfer: number;
  /** True if most changes remove a member. */
  readonly shrinks: boolean;
  /**
   * The fraction of crashes that happen between two messages of a turn, and of those that lose the state
   * although it was synced.
   */
  readonly midTurnCrash: number;
  readonly stateLoss: number;
  /** The fraction of crashes that lose the end of the log although it was synced. */
  readonly logLoss: number;
  /** The fraction of inputs that tell a member that its leader is gone. */
  readonly leaderLost: number;
  /**
   * The fraction of inputs that make a member fail at its next entry, let it ask for a snapshot, or unblock
   * it.
   */
  readonly applyFailure: number;
  /**
   * The fraction of membership changes that come with a blocked or corrupt voter, and with a network
   * partition.
   */
  readonly faultDuringChange: number;
  /**
   * True if disks are corrupted even when the cluster needs them. It may then stall, but must do nothing
   * wrong.
   */
  readonly corruptsNeededDisks: boolean;
}

export function randomFaultMix(prng: Prng): FaultMix {
  const sometimes = (chance: number, max: number): number =>
    randomChance(prng, chance) ? (max * randomInteger(prng, 1, 100)) / 100 : 0;
  return {
    loss: sometimes(0.5, 0.3),
    duplication: sometimes(0.5, 0.3),
    reordering: sometimes(0.5, 0.5),
    delay: sometimes(0.4, 0.1),
    crash: sometimes(0.6, 0.01),
    partition: sometimes(0.6, 0.01),
    pause: sometimes(0.3, 0.004),
    diskStall: sometimes(0.3, 0.004),
    tick: randomInteger(prng, 4, 30),
    diskSpeed: randomInteger(prng, 10, 90) / 100,
    change: sometimes(0.6, 0.05),
    transfer: sometimes(0.5, 0.02),
    shrinks: randomChance(prng, 0.3),
    midTurnCrash: sometimes(0.5, 1),
    stateLoss: sometimes(0.5, 0.5),
    logLoss: sometimes(0.5, 0.5),
    leaderLost: sometimes(0.5, 0.02),
    applyFailure: sometimes(0.6, 0.02),
    faultDuringChange: randomPick(prng, [0, 0.5, 1, 1]),
    corruptsNeededDisks: randomChance(prng, 0.25),
  };
}

/**
 * Picks the members: voters and learners of the first configuration, and members that only a change can add.
 */
export function randomMembers(
  prng: Prng,
  mix: FaultMix,
  witnessKey?: string,
): { ids: MemberId[]; configuration: Configuration } {
  const sizes = mix.change > 0 ? [1, 2, 2, 3, 3, 4, 4, 5] : [1, 2, 3, 3, 3, 4, 5, 5];
  const size = randomPick(prng, witnessKey === undefined ? sizes : [2, 2, 4]);
  const spare = mix.change > 0 ? randomInteger(prng, 1, 3) : 0;
  const learners = witnessKey === undefined && size >= 4 && randomChance(prng, 0.3) ? 1 : 0;
  const ids = Array.from({ length: size + spare }, (_, index) => BigInt(index + 1) as MemberId);
  const configuration = {
    incoming: ids.slice(0, size - learners),
    outgoing: [],
    learners: ids.slice(size - learners, size),
    ...(witnessKey !== undefined && { incomingObject: witnessKey }),
  };
  return { ids, configuration };
}

/** Picks random limits that are mostly small enough to be reached. */
export function randomRaftLimits(prng: Prng): Omit<RaftOptions, "memberId"> & { readonly tailMax: number } {
  return {
    ...RAFT_DEFAULTS,
    electionTimeoutTicks: randomInteger(prng, 3, 8),
    tailMax: randomPick(prng, [1, 3, 1000]),
    appendBytesMax: randomPick(prng, [60, 150, 10_000]),
    pacedBytesMin: 200,
    inflightMessagesMax: randomPick(prng, [1, 2, 64]),
    uncommittedBytesMax: randomPick(prng, [500, 1_000_000]),
    cacheBytesMax: randomPick(prng, [1, 300, 1_000_000]),
    applyBytesMax: randomPick(prng, [60, 10_000]),
    logKeepEntries: randomPick(prng, [1, 1, 5, 1000]),
    logKeepBytesMax: randomPick(prng, [300, 1_000_000]),
  };
}
