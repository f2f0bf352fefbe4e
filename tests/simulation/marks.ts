/** The number of seeds that is usually enough to reach a rare state by chance. */
export const SOME = 400;
/** The number of seeds for states that need two rare events at once. */
const LARGE_SEED_COUNT = 4000;

/**
 * Rare states that a large enough set of seeds must reach: a check proves little if its case never occurred. They are
 * detected from outside the cores, in the messages of simulated members and in the histories. The number is the size
 * of the set.
 */
const SEEDS_BY_RARE_STATE = {
  "a campaign ended at the pre-vote": SOME,
  "an election was lost": SOME,
  "a leader was deposed": SOME,
  "a leader was given up as gone": SOME,
  "a leader that was given up as gone continued to lead": SOME,
  "a leader was deposed before its first commit": LARGE_SEED_COUNT,
  "a disk stalled under a leader, and another member led before it synced": SOME,
  "a joint configuration was applied": SOME,
  "a snapshot was installed in a joint configuration": LARGE_SEED_COUNT,
  "a change of the voters was cut while a member was held": SOME,
  "a change of the voters was cut while a member was in repair": SOME,
  "a change of the voters was cut while a member was damaged": SOME,
  "a change of the voters was cut while a member fetched a snapshot": SOME,
  "a snapshot was installed": SOME,
  "a snapshot continued after a chunk was lost": SOME,
  "a snapshot was given up by its receiver": SOME,
  "a snapshot's sender did not hold it any more": SOME,
  "uncommitted entries were replaced": SOME,
  "entries for a follower were read from disk": SOME,
  "a log was compacted": SOME,
  "repair mode was entered": SOME,
  "repair mode was left": SOME,
  "the expiry of a lease was dropped because it was granted again or had ended": LARGE_SEED_COUNT,
  "a member started with the steps of an unfinished entry": SOME,
  "NOSPACE was raised": SOME,
  "NOSPACE was cleared": SOME,
  "a fan-out continued with history after a gap in its feed": SOME,
  "a fan-out closed its streams because no node answered": SOME,
  "compaction ended a watcher": SOME,
  "a watch stream was reopened": SOME,
  "a read was pending across a change of leader": SOME,
  "a write was acknowledged across a change of leader": SOME,
  "a write of unknown outcome took effect": SOME,
  "a write was refused because of the quota": SOME,
  "a write used the margin beyond the quota": SOME,
  "a write was refused by the quota of a prefix": SOME,
} as const;

/** The same for the seeds with a witness. */
const SEEDS_BY_WITNESS_RARE_STATE = {
  "a half claimed the witness": 100,
  "a half was lost in a change": 100,
  "a half served alone in the end": 100,
  "the witness was claimed while a member was in repair": 100,
  "both objects of a joint configuration were claimed": SOME,
} as const;

export type RareState = keyof typeof SEEDS_BY_RARE_STATE | keyof typeof SEEDS_BY_WITNESS_RARE_STATE;

export const SOMETIMES = Object.keys(SEEDS_BY_RARE_STATE) as readonly RareState[];
export const SOMETIMES_WITH_WITNESS = Object.keys(SEEDS_BY_WITNESS_RARE_STATE) as readonly RareState[];

/** @returns The number of seeds of which at least one must reach the state. */
export function seedsNeededToReach(state: RareState): number {
  return { ...SEEDS_BY_RARE_STATE, ...SEEDS_BY_WITNESS_RARE_STATE }[state];
}

/** The rare states that one seed has reached. */
export class ReachedStates {
  readonly #reached = new Set<RareState>();

  /** Records that the seed has reached this state. */
  sometimes(state: RareState): void {
    this.#reached.add(state);
  }

  /** The reached states, in the order of {@link RARE_STATES}. */
  get reached(): readonly RareState[] {
    return [...SOMETIMES, ...SOMETIMES_WITH_WITNESS].filter((state) => this.#reached.has(state));
  }
}
