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
  /** The number of jobs that are worked on at once. Default: 1. */
  concurrency: POSITIVE_INTEGER,
  /**
   * When this signal is aborted, `work` stops taking jobs. `work` resolves once each job that it took is
   * finished or released.
   */
  signal: SIGNAL,
  /**
   * The time limit of a handler in milliseconds. After that time `job.lost` is aborted, and the attempt has
   * failed. Default: no limit.
   */
  timeoutMs: POSITIVE_MILLISECONDS,
  /**
   * The delay in milliseconds before a job whose handler threw is retried. If you give a delay, it doubles
   * with each attempt, up to a minute. By default the delay starts at 1 s and quadruples with each attempt,
   * up to 15 minutes.
   */
  retryDelayMs: DELAY,
  /**
   * Called with what a handler has thrown, or with the reason why its job could not be finished. Default: a
   * process warning.
   */
  onError: callback<(error: unknown, job: Job) => void>(),
};
export type WorkOptions = OptionsOf<typeof WORK_OPTIONS>;

/**
 * The default retry backoff. With the default of five attempts, a job survives an outage of 1 + 4 + 16 + 64 =
 * 85 s.
 */
const DEFAULT_BACK_OFF = { firstMs: 1000, factor: 4, maxMs: 900_000 };
const WARNING_CHARACTERS_MAX = 1000;
const CUSTOM_RETRY_DELAY_MS_MAX = 60_000;
/**
 * If a quota leaves no space to store a failed job's retry delay, the worker holds the job until the retry,
 * and works on other jobs meanwhile. This is the maximum number of jobs that are held in this way.
 */
const PENDING_RETRIES_MAX = 100;

/** Calls `handler` with one job after another, in `concurrency` loops. */
export async function work(
  handler: (job: Job) => unknown,
  options: WorkOptions,
  dispatcher: JobDispatcher,
  context: QueueContext,
): Promise<void> {
  const { clock, keys, looseEnds: pendingOperations, ttlSeconds, schema } = context;
  const warn = (error: unknown, job: Job): void => warnOfFailure(error, job, keys);
  const { concurrency = 1, retryDelayMs, timeoutMs, signal, onError = warn } = options;
  // Restore the caller's async context for each job. Otherwise a handler that calls `enterWith` would leak
  // its context to the next job's handler.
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
  const failureController = new AbortController();
  using stopSignal = new CombinedSignal(
    signal === undefined ? [failureController.signal] : [failureController.signal, signal],
  );
  setMaxListeners(0, stopSignal.signal);
  const pendingRetries = new Set<Promise<void>>();

  async function retryLater(job: Job, error: unknown): Promise<void> {
    const delayMs = backOffMs(backOff, job.attempt);
    const endAttempt = (retryDelayMs: number): Promise<boolean> =>
      job.isOutage(error) ? job.excuse(retryDelayMs) : job.fail(error, retryDelayMs);
    if (await endAttempt(delayMs)) return;
    using stoppedOrLost = new CombinedSignal([stopSignal.signal, job.lost]);
    await delay(clock, delayMs, stoppedOrLost.signal).catch(() => undefined);
    await endAttempt(0);
  }

  /**
   * Runs the handler with its timeout. A handler that has timed out can't be stopped. But it can't finish its
   * job any more, and the next job doesn't wait for it.
   */
  async function handleWithTimeout(job: Job): Promise<void> {
    let timer: Timer | undefined;
    // Time spent waiting for the cluster, or for space in the store, is not the handler's fault. If the
    // handler is in such a wait when its timeout expires, the timeout starts again.
    const startTimer = (handlerTimeoutMs: number): void => {
      timer = clock.setTimer(handlerTimeoutMs, () =>
        job.waitsForCluster || (job.waitsForRoom && !stopSignal.signal.aborted)
          ? startTimer(handlerTimeoutMs)
          : job.timeOut(handlerTimeoutMs),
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
    if (stopSignal.signal.aborted) return void (await job.excuse(0));
    job.workUntil(stopSignal.signal);
    try {
      await handleWithTimeout(job);
      await job.finishIfOpen();
    } catch (error) {
      // If `work` is being stopped, and that has interrupted the handler or a wait for space in the store,
      // the attempt doesn't count as a failure.
      if (stopSignal.signal.aborted && (job.waitsForRoom || isCausedBy(stopSignal.signal, error)))
        return void (await job.excuse(0));
      span?.recordError(error);
      span?.fail(error);
      const pendingRetry: Promise<void> = retryLater(job, error).finally(() =>
        pendingRetries.delete(pendingRetry),
      );
      pendingRetries.add(pendingRetry);
      onError(error, job);
      if (pendingRetries.size > PENDING_RETRIES_MAX) await pendingRetry;
    }
  }

  async function runWorkerLoop(): Promise<void> {
    try {
      for (;;) {
        const job = (await dispatcher.take("work", stopSignal.signal))!;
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
      if (!isCancelled || failure !== undefined) failureController.abort(failure);
    }
  }

  await Promise.all(Array.from({ length: concurrency }, runWorkerLoop));
  await Promise.all(pendingRetries);
  await pendingOperations.settled(ttlSeconds * 1000);
  failureController.signal.throwIfAborted();
}

/**
 * Decodes the payload of a job from `take`, and returns whether the payload fits the schema. If it doesn't,
 * the job's attempt is recorded as failed, as `work` would do.
 */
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
 * Returns whether the abort of a signal caused the error. Calls that take a signal throw the signal's reason,
 * or an error with that reason as its cause.
 */
function isCausedBy({ reason }: AbortSignal, thrown: unknown): boolean {
  try {
    return thrown === reason || (thrown as { readonly cause?: unknown } | undefined)?.cause === reason;
  } catch {
    return false;
  }
}
