import { setAlignedTimer, type Clock, type Timer } from "@quorate/base";
import type { CountedQueue, QueueFacts, RevisionTime } from "@quorate/inspection";

const INTERVAL_MS = 5000;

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
      INTERVAL_MS,
      () => void this.api.countQueues().then(this.#scheduleNext, this.#scheduleNext),
    );
  };
}

/**
 * Adds the age of a queue's oldest waiting job. A delayed job waits from its due time on, even if no worker
 * is there to make it ready.
 */
export function withAge(
  { readyRevision, dueTime = Infinity, ...jobs }: CountedQueue,
  times: readonly RevisionTime[],
  now: number,
): QueueFacts {
  const readyTime =
    readyRevision === undefined ? Infinity : times.find(({ revision }) => revision === readyRevision)?.latest;
  if (readyTime === undefined && dueTime > now) return jobs;
  return {
    ...jobs,
    oldestSeconds: Math.max(0, Math.round((now - Math.min(readyTime ?? Infinity, dueTime)) / 1000)),
  };
}
