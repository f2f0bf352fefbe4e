import { AsyncLocalStorage } from "node:async_hooks";
import { setMaxListeners } from "node:events";
import { type Timer, backOffMs } from "@quorate/base";
import { CombinedSignal } from "../calls/abort";
import { delay } from "../calls/retry-with-backoff";
import type { ClientSpan } from "../calls/client-spans";
import { QuorateError } from "../errors";
import type { Job } from "./job";
import { decodePayload } from "./payloads";
import type { QueueContext } from "./queue-context";
import { describeThrown } from "./reason";
import type { JobDispatcher } from "./job-dispatcher";
import {
  POSITIVE_INTEGER,
  callback,
  DELAY,
  POSITIVE_MILLISECONDS,
  SIGNAL,
  type OptionsOf,
} from "../calls/options";

export const WORK_OPTIONS = {
  /** The jobs that are worked on at once. Default: 1. */
  concurrency: POSITIVE_INTEGER,
  /** Stops taking jobs. `work` resolves when each job that it took is finished or released. */
  signal: SIGNAL,
  /**
   * The milliseconds that a handler may take. Then `job.lost` is aborted, and the attempt has failed.
   * Default: no limit.
   */
  timeoutMs: POSITIVE_MILLISECONDS,
  /**
   * Milliseconds until a job whose handler threw is taken again. They double with each attempt, up to a
   * minute. Default: 1 s, and four times as long with each attempt, up to 15 minutes.
   */
  retryDelayMs: DELAY,
  /**
   * Called with what a handler has thrown, or with the reason why its job could not be finished. Default: a
   * process warning.
   */
  onError: callback<(error: unknown, job: Job) => void>(),
};
export type WorkOptions = OptionsOf<typeof WORK_OPTIONS>;

/** The default retry backoff. With the default of five attempts, a job survives an outage of 85 s. */
const DEFAULT_BACK_OFF = { firstMs: 1000, factor: 4, maxMs: 900_000 };
const WARNING_CHARACTERS_MAX = 1000;
const CUSTOM_RETRY_DELAY_MS_MAX = 60_000;
/**
 * The most failed jobs that a worker holds until their retry while it works on others. It does so only if a
 * quota leaves no space to store the delay.
 */
const PENDING_RETRIES_MAX = 100;

/** Calls `handler` with one job after another, in `concurrency` loops. */
export async function work(
  handler: (job: Job) => unknown,
  options: WorkOptions,
  dispatcher: JobDispatcher,
  context: QueueContext,
): Promise<void> {
  const { clock, keys, looseEnds, ttlSeconds, schema } = context;
  const warn = (error: unknown, job: Job): void => warnOfFailure(error, job, keys);
  const { concurrency = 1, retryDelayMs, timeoutMs, signal, onError = warn } = options;
  // Restore the caller's async context for each job. Otherwise a handler that calls `enterWith` would leak
  // its context to the next one.
  const inCallersContext = AsyncLocalStorage.snapshot();
  const handleTyped = async (job: Job): Promise<unknown> => {
    await decodePayload(job, context);
    job.lost.throwIfAborted(); // a schema may be slow
    return handler(job);
  };
  const handle = schema === undefined ? handler : handleTyped;
  const backOff =
    retryDelayMs === undefined
      ? DEFAULT_BACK_OFF
      : { firstMs: Math.max(0, retryDelayMs), maxMs: CUSTOM_RETRY_DELAY_MS_MAX };
  const failed = new AbortController();
  using stop = new CombinedSignal(signal === undefined ? [failed.signal] : [failed.signal, signal]);
  setMaxListeners(0, stop.signal);
  const pendingRetries = new Set<Promise<void>>();

  async function retryLater(job: Job, error: unknown): Promise<void> {
    const delayMs = backOffMs(backOff, job.attempt);
    const endAttempt = (ms: number): Promise<boolean> =>
      job.isOutage(error) ? job.excuse(ms) : job.fail(error, ms);
    if (await endAttempt(delayMs)) return;
    using interrupted = new CombinedSignal([stop.signal, job.lost]);
    await delay(clock, delayMs, interrupted.signal).catch(() => undefined);
    await endAttempt(0);
  }

  /**
   * Runs the handler with its timeout. Nothing can stop a handler that has timed out, but it can't finish its
   * job, and the next job doesn't wait for it.
   */
  async function handleWithTimeout(job: Job): Promise<void> {
    let timer: Timer | undefined;
    // A handler that waits for the cluster, or for space in the store, isn't slow, so its timeout restarts.
    const startTimer = (ms: number): void => {
      timer = clock.setTimer(ms, () =>
        job.waitsForCluster || (job.waitsForRoom && !stop.signal.aborted) ? startTimer(ms) : job.timeOut(ms),
      );
    };
    if (timeoutMs !== undefined) startTimer(timeoutMs);
    try {
      await Promise.race([job.timedOut, handle(job)]);
    } finally {
      timer?.cancel();
    }
  }

  async function workOn(job: Job, span?: ClientSpan): Promise<void> {
    if (stop.signal.aborted) return void (await job.excuse(0));
    job.workUntil(stop.signal);
    try {
      await handleWithTimeout(job);
      await job.finishIfOpen();
    } catch (error) {
      // The job hasn't failed if the stop has interrupted its handler, or its wait for space in the store.
      if (stop.signal.aborted && (job.waitsForRoom || isCausedBy(stop.signal, error)))
        return void (await job.excuse(0));
      span?.recordError(error);
      span?.fail(error);
      const retrying: Promise<void> = retryLater(job, error).finally(() => pendingRetries.delete(retrying));
      pendingRetries.add(retrying);
      onError(error, job);
      if (pendingRetries.size > PENDING_RETRIES_MAX) await retrying;
    }
  }

  async function loop(): Promise<void> {
    try {
      for (;;) {
        const job = (await dispatcher.take("work", stop.signal))!;
        await inCallersContext(() => {
          const span = job.startRun();
          return (span?.around(() => workOn(job, span)) ?? workOn(job)).finally(() => {
            span?.end(job.errorType);
            dispatcher.onJobHandled(job);
          });
        });
      }
    } catch (error) {
      // The signal was aborted, or the client was closed.
      const isCancelled = error instanceof QuorateError && error.code === "CANCELLED";
      const failure = isCancelled ? context.failure() : error;
      if (!isCancelled || failure !== undefined) failed.abort(failure);
    }
  }

  await Promise.all(Array.from({ length: concurrency }, loop));
  await Promise.all(pendingRetries);
  await looseEnds.settled(ttlSeconds * 1000);
  failed.signal.throwIfAborted();
}

/** Returns whether a job from `take` fits the schema. If not, its attempt has failed, as in `work`. */
export async function fitsSchema(job: Job, context: QueueContext): Promise<boolean> {
  try {
    await decodePayload(job, context);
    return true;
  } catch (error) {
    warnOfFailure(error, job, context.keys);
    if (!(await job.fail(error, backOffMs(DEFAULT_BACK_OFF, job.attempt)))) await job.fail(error, 0);
    return false;
  }
}

function warnOfFailure(error: unknown, job: Job, keys: QueueContext["keys"]): void {
  process.emitWarning(
    `Attempt ${job.attempt} of ${keys.of("jobs", job.id)} failed: ${describeThrown(error, String).slice(0, WARNING_CHARACTERS_MAX)}`,
  );
}

/**
 * Returns whether an abort caused the error. Calls that take a signal throw its reason, or an error with the
 * reason as its cause.
 */
function isCausedBy({ reason }: AbortSignal, thrown: unknown): boolean {
  try {
    return thrown === reason || (thrown as { readonly cause?: unknown } | undefined)?.cause === reason;
  } catch {
    return false;
  }
}
