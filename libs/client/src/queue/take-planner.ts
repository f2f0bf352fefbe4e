/**
 * Chooses the jobs that a worker tries to take in one round.
 *
 * All workers read the same oldest jobs, and only one can get each. So a take names further candidates, and gets the first that is still ready.
 * But every member must store and decode all candidates, and they would be most of a job's cost. So many takes at once name only the oldest
 * jobs while no rival gets in their way. Among rivals, each names a few more: the next ones in the queue.
 *
 * A worker that may skip ahead names fewer, from a place in the queue that is chosen by chance. If others have taken the oldest job that it
 * passed over in its last round, they would probably win the oldest jobs again. So it names only those at the random place. If that job is
 * still ready, it names the oldest ones first. So no job is passed over for long.
 */
import { maxOf } from "@quorate/base";
import { payloadBytesOf } from "./job-ids";

/** Oldest first. */
export type Candidates<Job> = readonly [Job, ...Job[]];

export interface TakeOutcome {
  readonly job?: { readonly value: Uint8Array };
  /** The first candidate was gone. */
  readonly hasMetRival?: boolean;
  /** The cluster has refused so many candidates in one transaction. */
  readonly wasTooLarge?: boolean;
}

/** The most candidates of one take. */
const CANDIDATES_MAX = 8;
/** The takes of a round divide so many candidates among them. Each gets at least one. */
const ROUND_CANDIDATES = { alone: 8, inOrder: 256, skipping: 32 };
/** The takes of a round spread over the jobs of so many rounds. */
const SPREAD_ROUNDS = 16;
/** After so many rounds without a rival, a worker counts on being alone. */
const RIVAL_ROUNDS = 8;
/** The payloads that a round lets the cluster write again and return. */
const ROUND_BYTES = 4 * 1024 * 1024;
/** A job of unknown size may be far larger than those before it. So a round has at most 32 of them. */
const UNKNOWN_BYTES_MIN = ROUND_BYTES / 32;

export class TakePlanner {
  #rivalRounds = 0;
  /** This round's random offset into the queue, in multiples of its number of takes. 0 if it doesn't spread. */
  #place = 0;
  /** The oldest job that the last round has read and not named. */
  #passedOver: string | undefined;
  /** Falls if the cluster has a lower limit for requests than the default. */
  #candidatesMax = CANDIDATES_MAX;
  /** For a job whose id tells no size: about the largest payload of the last rounds. Before the first one, it is a cautious guess. */
  #payloadBytes = ROUND_BYTES / 8;

  /** @param random Returns a number from 0 to below 1. */
  constructor(
    private readonly skipsAhead: boolean,
    private readonly random: () => number,
  ) {}

  get hasRivals(): boolean {
    return this.#rivalRounds > 0;
  }

  /** Begins a round. Returns how many of the oldest jobs it needs. */
  jobsToRead(takes: number): number {
    const candidates = this.#candidatesOf(takes);
    const spreads = this.skipsAhead && this.#rivalRounds > 0 && candidates < this.#candidatesMax;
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

  /** Returns at least one take, and at most `takesMax`. No job is a candidate twice. `jobs` has at least one for each take. */
  plan<Job extends { readonly id: string }>(jobs: readonly Job[], takesMax: number): Candidates<Job>[] {
    const bytesOf = ({ id }: Job): number => payloadBytesOf(id) ?? this.#payloadBytes;
    for (let takes = takesMax; ; takes = Math.ceil(takes / 2)) {
      const [first, ...further] = this.#startsIn(jobs, takes);
      const all = jobs
        .slice(first, first + takes)
        .map((job, take): Candidates<Job> => [job, ...further.flatMap((start) => jobs[start + take] ?? [])]);
      if (takes > 1 && all.reduce((sum, named) => sum + maxOf(named.map(bytesOf)), 0) > ROUND_BYTES) continue;
      const named = new Set(all.flat());
      this.#passedOver = jobs.find((job) => !named.has(job))?.id;
      return all;
    }
  }

  /** Takes the outcomes of the last plan. */
  learn(outcomes: readonly TakeOutcome[]): void {
    const hasMetRival = outcomes.some((outcome) => outcome.hasMetRival);
    this.#rivalRounds = hasMetRival ? RIVAL_ROUNDS : Math.max(0, this.#rivalRounds - 1);
    if (outcomes.some(({ wasTooLarge }) => wasTooLarge))
      this.#candidatesMax = Math.ceil(this.#candidatesMax / 2);
    const sizes = outcomes.flatMap(({ job }) => job?.value.length ?? []);
    if (sizes.length > 0)
      this.#payloadBytes = Math.max(UNKNOWN_BYTES_MIN, this.#payloadBytes / 4, maxOf(sizes));
  }

  /** Returns where in `jobs` the first candidates of the takes begin, where the second ones, and so on. */
  #startsIn(jobs: readonly { readonly id: string }[], takes: number): [number, ...number[]] {
    const candidates = this.#candidatesOf(takes);
    const after = (place: number, length: number): number[] =>
      Array.from({ length }, (_, at) => (place + at + 1) * takes);
    if (this.#place === 0) return [0, ...after(0, candidates - 1)];
    // In a short queue the place wraps around.
    const places = Math.floor(jobs.length / takes) - 1;
    const place = 1 + ((this.#place - 1) % Math.max(1, places));
    if (places > 0 && this.#passedOver !== undefined && jobs[0]!.id > this.#passedOver)
      return [place * takes, ...after(place, candidates - 1)];
    // A rival may win the oldest jobs, so each take gets at least one more candidate.
    return [0, ...after(place - 1, Math.min(this.#candidatesMax, Math.max(2, candidates)) - 1)];
  }

  #candidatesOf(takes: number): number {
    const all =
      ROUND_CANDIDATES[this.#rivalRounds === 0 ? "alone" : this.skipsAhead ? "skipping" : "inOrder"];
    return Math.min(this.#candidatesMax, Math.max(1, Math.floor(all / takes)));
  }
}
