/** The number of seeds that is usually enough to reach a rare state by chance. */
export const USUAL_SEED_COUNT = 400;
/** The number of seeds for states that need two rare events at once. */
const LARGE_SEED_COUNT = 4000;

/**
 * Rare states that a large enough set of seeds must reach: a check proves little if its case never occurred.
 * They are detected from outside the cores, in the messages of simulated members and in the histories. The
 * number is the size of the set.
 */
const SEEDS_BY_RARE_STATE = {
  "a campaign ended at the pre-vote": USUAL_SEED_COUNT,
  "an election was lost": USUAL_SEED_COUNT,
  "a leader was deposed": USUAL_SEED_COUNT,
  "a leader was given up as gone": USUAL_SEED_COUNT,
  "a leader that was given up as gone continued to lead": USUAL_SEED_COUNT,
  "a leader was deposed before its first commit": LARGE_SEED_COUNT,
  "a disk stalled under a leader, and another member led before it synced": USUAL_SEED_COUNT,
  "a joint configuration was applied": USUAL_SEED_COUNT,
  "a snapshot was installed in a joint configuration": LARGE_SEED_COUNT,
  "a change of the voters was cut while a member was held": USUAL_SEED_COUNT,
  "a change of the voters was cut while a member was in repair": USUAL_SEED_COUNT,
  "a change of the voters was cut while a member was damaged": USUAL_SEED_COUNT,
  "a change of the voters was cut while a member fetched a snapshot": USUAL_SEED_COUNT,
  "a snapshot was installed": USUAL_SEED_COUNT,
  "a snapshot continued after a chunk was lost": USUAL_SEED_COUNT,
  "a snapshot was given up by its receiver": USUAL_SEED_COUNT,
  "a snapshot's sender did not hold it any more": USUAL_SEED_COUNT,
  "uncommitted entries were replaced": USUAL_SEED_COUNT,
  "entries for a follower were read from disk": USUAL_SEED_COUNT,
  "a log was compacted": USUAL_SEED_COUNT,
  "repair mode was entered": USUAL_SEED_COUNT,
  "repair mode was left": USUAL_SEED_COUNT,
  "the expiry of a lease was dropped because it was granted again or had ended": LARGE_SEED_COUNT,
  "a member started with the steps of an unfinished entry": USUAL_SEED_COUNT,
  "NOSPACE was raised": USUAL_SEED_COUNT,
  "NOSPACE was cleared": USUAL_SEED_COUNT,
  "a fan-out continued with history after a gap in its feed": USUAL_SEED_COUNT,
  "a fan-out closed its streams because no node answered": USUAL_SEED_COUNT,
  "compaction ended a watcher": USUAL_SEED_COUNT,
  "a watch stream was reopened": USUAL_SEED_COUNT,
  "a read was pending across a change of leader": USUAL_SEED_COUNT,
  "a write was acknowledged across a change of leader": USUAL_SEED_COUNT,
  "a write of unknown outcome took effect": USUAL_SEED_COUNT,
  "a write was refused because of the quota": USUAL_SEED_COUNT,
  "a write used the margin beyond the quota": USUAL_SEED_COUNT,
  "a write was refused by the quota of a prefix": USUAL_SEED_COUNT,
} as const;

/** The same for the seeds with a witness. */
const SEEDS_BY_WITNESS_RARE_STATE = {
  "a half claimed the witness": 100,
  "a half was lost in a change": 100,
  "a half served alone in the end": 100,
  "the witness was claimed while a member was in repair": 100,
  "both objects of a joint configuration were claimed": USUAL_SEED_COUNT,
} as const;

export type RareState = keyof typeof SEEDS_BY_RARE_STATE | keyof typeof SEEDS_BY_WITNESS_RARE_STATE;

export const RARE_STATES = Object.keys(SEEDS_BY_RARE_STATE) as readonly RareState[];
export const WITNESS_RARE_STATES = Object.keys(SEEDS_BY_WITNESS_RARE_STATE) as readonly RareState[];

/** @returns The number of seeds of which at least one must reach the state. */
export function seedsNeededToReach(state: RareState): number {
  return { ...SEEDS_BY_RARE_STATE, ...SEEDS_BY_WITNESS_RARE_STATE }[state];
}

/** The rare states that one seed has reached. */
export class ReachedStates {
  readonly #reached = new Set<RareState>();

  /** Records that the seed has reached this state. */
  record(state: RareState): void {
    this.#reached.add(state);
  }

  /** The reached states, in the order of {@link RARE_STATES}. */
  get reached(): readonly RareState[] {
    return [...RARE_STATES, ...WITNESS_RARE_STATES].filter((state) => this.#reached.has(state));
  }
}
