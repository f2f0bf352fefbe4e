/**
 * Chooses the jobs that a worker tries to take.
 *
 * All workers read the same oldest jobs, and only one can get each. So a take names further candidates, and gets the first that is still ready.
 * But every member must store and decode all candidates, and they would be most of a job's cost. So many takes at once name only the oldest
 * jobs while no rival gets in their way. Among rivals, each names a few more, from a place in the queue that is chosen by chance.
 *
 * If others have taken the oldest job that a worker passed over in its last round, they would probably win the oldest jobs again. So the
 * worker names only those at the random place. If that job is still ready, it names the oldest ones first. So no job is passed over for long.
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
/** The takes of a round divide so many candidates among them. Each gets at least one. */
const ROUND_CANDIDATES = { alone: 8, amongRivals: 32 };
/** The takes of a round spread over the jobs of so many rounds. */
const SPREAD_ROUNDS = 16;
/** After so many rounds without a rival, a worker counts on being alone. */
const RIVAL_ROUNDS = 8;
/** The takes in one transaction, and the payloads that it should write again and return. */
const SHARED = { takesMax: 32, bytesMax: 1024 * 1024 };

export class TakePlanner {
  #rivalRounds = 0;
  /** This round's random offset into the queue, in multiples of its number of takes. 0 if it doesn't spread. */
  #place = 0;
  /** The oldest job that the last round has read and not named. */
  #passedOver: string | undefined;
  /** These two fall if the cluster has lower limits than the default. */
  #sharedMax = SHARED.takesMax;
  #candidatesMax = CANDIDATES_MAX;
  /** About the largest payload of the last rounds. Before the first one, it is a cautious guess. */
  #payloadBytes = SHARED.bytesMax / 8;
  #largestShared = 0;

  /** @param random Returns a number from 0 to below 1. */
  constructor(private readonly random: () => number) {}

  /** Begins a round. Returns how many of the oldest jobs it needs. */
  jobsToRead(takes: number): number {
    const candidates = this.#candidatesOf(takes);
    const spreads = this.#rivalRounds > 0 && candidates < this.#candidatesMax;
    this.#place = spreads ? 1 + Math.floor(this.random() * (SPREAD_ROUNDS - 1)) : 0;
    return takes * (this.#place + candidates);
  }

  /**
   * Makes the next plan begin with the first jobs that it is given. Call it when the job that was passed over no longer tells anything about
   * rivals: the queue has been empty since, or `ReleasedTurns` has put other jobs in front.
   */
  keepOrder(): void {
    this.#passedOver = undefined;
  }

  /** Returns the takes of each transaction. No job is a candidate twice. `ids` has at least one job for each take. */
  plan(ids: readonly string[], takes: number): Candidates[][] {
    const [first, ...further] = this.#startsIn(ids, takes);
    const all = ids
      .slice(first, first + takes)
      .map((id, take): Candidates => [id, ...further.flatMap((start) => ids[start + take] ?? [])]);
    const named = new Set(all.flat());
    this.#passedOver = ids.find((id) => !named.has(id));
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

  /** Returns where in `ids` the first candidates of the takes begin, where the second ones, and so on. */
  #startsIn(ids: readonly string[], takes: number): [number, ...number[]] {
    const candidates = this.#candidatesOf(takes);
    const after = (place: number, length: number): number[] =>
      Array.from({ length }, (_, at) => (place + at + 1) * takes);
    if (this.#place === 0) return [0, ...after(0, candidates - 1)];
    // In a short queue the place wraps around.
    const places = Math.floor(ids.length / takes) - 1;
    const place = 1 + ((this.#place - 1) % Math.max(1, places));
    if (places > 0 && this.#passedOver !== undefined && ids[0]! > this.#passedOver)
      return [place * takes, ...after(place, candidates - 1)];
    // A rival may win the oldest jobs, so each take gets at least one more candidate.
    return [0, ...after(place - 1, Math.min(this.#candidatesMax, Math.max(2, candidates)) - 1)];
  }

  #candidatesOf(takes: number): number {
    const all = this.#rivalRounds > 0 ? ROUND_CANDIDATES.amongRivals : ROUND_CANDIDATES.alone;
    return Math.min(this.#candidatesMax, Math.max(1, Math.floor(all / takes)));
  }
}
