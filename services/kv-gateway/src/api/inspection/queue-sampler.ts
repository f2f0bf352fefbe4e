import { onBeat, type Clock, type Timer } from "@quorate/base";
import type { CountedQueue, QueueFacts, RevisionTime } from "@quorate/inspection";

const EVERY_MS = 5000;

/** Counts the jobs of the work queues again and again, for overviews and metrics. */
export class QueueSampler {
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(
    private readonly api: { countQueues(): Promise<void> },
    private readonly clock: Clock,
  ) {
    this.#pause();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  readonly #pause = (): void => {
    if (this.#isClosed) return;
    this.#timer = onBeat(
      this.clock,
      EVERY_MS,
      () => void this.api.countQueues().then(this.#pause, this.#pause),
    );
  };
}

/** A delayed job waits from its time on, also if no worker is there to make it ready. */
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
