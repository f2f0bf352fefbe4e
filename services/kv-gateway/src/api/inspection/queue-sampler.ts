import { setAlignedTimer, type Clock, type Timer } from "@quorate/base";
import type { CountedQueue, QueueFacts, RevisionTime } from "@quorate/inspection";

const SAMPLE_INTERVAL_MS = 5000;

/** Counts the jobs of the work queues periodically, for overviews and metrics. */
export class QueueSampler {
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(
    private readonly api: { countQueues(): Promise<void> },
    private readonly clock: Clock,
  ) {
    this.#scheduleNext();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  readonly #scheduleNext = (): void => {
    if (this.#isClosed) return;
    this.#timer = setAlignedTimer(
      this.clock,
      SAMPLE_INTERVAL_MS,
      () => void this.api.countQueues().then(this.#scheduleNext, this.#scheduleNext),
    );
  };
}

/**
 * Adds the age of the oldest waiting job to a work queue's counts. A delayed job counts as waiting from its
 * due time, even if no worker has moved it to the ready state yet.
 */
export function withOldestJobAge(
  { readyRevision: oldestReadyJobRevision, dueTime = Infinity, ...jobCounts }: CountedQueue,
  revisionTimes: readonly RevisionTime[],
  now: number,
): QueueFacts {
  const oldestReadyJobTime =
    oldestReadyJobRevision === undefined
      ? Infinity
      : revisionTimes.find(({ revision }) => revision === oldestReadyJobRevision)?.latest;
  if (oldestReadyJobTime === undefined && dueTime > now) return jobCounts;
  return {
    ...jobCounts,
    oldestSeconds: Math.max(0, Math.round((now - Math.min(oldestReadyJobTime ?? Infinity, dueTime)) / 1000)),
  };
}
