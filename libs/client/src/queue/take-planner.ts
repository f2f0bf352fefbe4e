/**
 * Chooses the jobs that a worker tries to take.
 *
 * All workers read the same oldest jobs, and only one can get each. So a take names further candidates, and gets the first that is still ready.
 * But every member must store and decode all candidates, and they would be most of a job's cost. So many takes at once name only the oldest
 * jobs while no rival gets in their way. Among rivals, each names a few more, from a place in the queue that is chosen by chance.
 */
import { maxOf } from "@quorate/base";

/** Ids of jobs, oldest first. */
export type Candidates = readonly [string, ...string[]];

export interface TakeOutcome {
  readonly jobs: readonly { readonly value: Uint8Array }[];
  /** The first candidate of some take was gone. */
  readonly hasMetRival: boolean;
  /** The cluster has refused so many takes in one transaction. */
  readonly wasTooLarge: boolean;
}

/** The most candidates of one take. */
const CANDIDATES_MAX = 8;
/** The takes of a round divide so many candidates among them. Each gets at least one, or two among rivals. */
const ROUND_CANDIDATES = { alone: 8, amongRivals: 32 };
/** The takes of a round spread over the jobs of so many rounds. */
const SPREAD_ROUNDS = 16;
const READ_JOBS_MAX = 1024;
/** After so many rounds without a rival, a worker counts on being alone. */
const RIVAL_ROUNDS = 8;
/** The takes in one transaction, and the payloads that it should write again and return. */
const SHARED = { takesMax: 32, bytesMax: 1024 * 1024 };

export class TakePlanner {
  #rivalRounds = 0;
  /** These two fall if the cluster has lower limits than the default. */
  #sharedMax = SHARED.takesMax;
  #candidatesMax = CANDIDATES_MAX;
  /** About the largest payload of the last rounds. Before the first one, it is a cautious guess. */
  #payloadBytes = SHARED.bytesMax / 8;
  #largestShared = 0;

  jobsToRead(takes: number): number {
    const candidates = this.#candidatesOf(takes);
    const spreads = this.#rivalRounds > 0 && candidates < this.#candidatesMax;
    return Math.min(READ_JOBS_MAX, takes * (spreads ? SPREAD_ROUNDS : candidates));
  }

  /**
   * Returns the takes of each transaction. No job is a candidate twice, and the oldest ones are each the first candidate of a take.
   *
   * @param random Returns a number from 0 to below 1.
   */
  plan(ids: readonly string[], takes: number, random: () => number): Candidates[][] {
    const rounds = Array.from({ length: Math.ceil(ids.length / takes) - 1 }, (_, at) => at + 1);
    const further = this.#candidatesOf(takes) - 1;
    if (this.#rivalRounds === 0 || further === this.#candidatesMax - 1) rounds.splice(further);
    while (rounds.length > further) rounds.splice(Math.floor(random() * rounds.length), 1);
    const all = ids
      .slice(0, takes)
      .map((id, take): Candidates => [id, ...rounds.flatMap((round) => ids[round * takes + take] ?? [])]);
    const shared = Math.max(1, Math.min(this.#sharedMax, Math.floor(SHARED.bytesMax / this.#payloadBytes)));
    this.#largestShared = Math.min(shared, all.length);
    return Array.from({ length: Math.ceil(all.length / shared) }, (_, at) =>
      all.slice(at * shared, (at + 1) * shared),
    );
  }

  /** Takes the outcomes of the last plan. */
  learn(outcomes: readonly TakeOutcome[]): void {
    const hasMetRival = outcomes.some((outcome) => outcome.hasMetRival);
    this.#rivalRounds = hasMetRival ? RIVAL_ROUNDS : Math.max(0, this.#rivalRounds - 1);
    if (outcomes.some(({ wasTooLarge }) => wasTooLarge)) {
      if (this.#largestShared > 1) this.#sharedMax = Math.floor(this.#largestShared / 2);
      else this.#candidatesMax = Math.ceil(this.#candidatesMax / 2);
    }
    const sizes = outcomes.flatMap(({ jobs }) => jobs.map(({ value }) => value.length));
    if (sizes.length > 0) this.#payloadBytes = Math.max(1, this.#payloadBytes / 4, maxOf(sizes));
  }

  #candidatesOf(takes: number): number {
    const [least, all] =
      this.#rivalRounds > 0 ? [2, ROUND_CANDIDATES.amongRivals] : [1, ROUND_CANDIDATES.alone];
    return Math.min(this.#candidatesMax, Math.max(least, Math.floor(all / takes)));
  }
}
