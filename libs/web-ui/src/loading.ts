/**
 * The one way in which the web UI loads data. A view names a data source. `useLive` runs the source, restarts
 * it after a failure, and says when its value is stale.
 *
 * A stalled watch looks like a store without changes, so a source can't always tell that it is behind. So the
 * cluster overview, which is polled twice a second, serves as a heartbeat for all other sources: see
 * {@link Outage}.
 *
 * Query libraries retry and poll too. But none resumes a stream at its last value, and that is most of this
 * file's job.
 */
import { backOffMs } from "@quorate/base";
import { createContext } from "preact";
import { useContext, useEffect, useMemo, useState } from "preact/hooks";
import { RefusedError, session } from "./gateway/requests";
import { REQUIREMENTS, type Requirement, type Source } from "./gateway/source";
import { ObservableValue, useObservable } from "./observable-value";

export interface Live<T> {
  /** The last value that was loaded. The value is kept after an error. */
  readonly value?: T | undefined;
  /** Why there is no value, or why it is out of date. */
  readonly error?: Error | undefined;
  /** When the value was last known to be current, in milliseconds since 1970 by the browser's clock. */
  readonly currentAt?: number | undefined;
}

/**
 * A part of the cluster that the overview shows to be unavailable: the gateway, a leader, or watches. Data
 * sources that need this part count as stale. All data sources restart when an outage begins or ends.
 */
export interface Outage {
  /** The part that is unavailable. */
  readonly lacks: Requirement;
  readonly error: Error;
  /** The time of the last overview without an outage. */
  readonly since: number;
}

export const OutageContext = createContext<Outage | undefined>(undefined);

const RETRY_BACK_OFF = { firstMs: 250, maxMs: 3000 };
const HIDDEN_TAB_RETRY_MS = 15_000;
/** If a data source has worked for this long before it fails, its retry backoff is reset. */
const BACKOFF_RESET_AFTER_MS = 5000;

const reloadCounter = new ObservableValue(0);

/** Restarts all data sources at once, for example after a write. */
export function reloadAll(): void {
  reloadCounter.set(reloadCounter.value + 1);
}

/**
 * A hook that runs a data source while the component is mounted, and returns the source's latest value and
 * error.
 *
 * @param inputs Everything that the source depends on. A change of an input discards the value.
 */
export function useLive<T>(source: Source<T>, inputs: readonly unknown[]): Live<T> {
  const clusterOutage = useContext(OutageContext);
  const outage =
    clusterOutage && REQUIREMENTS.indexOf(clusterOutage.lacks) <= REQUIREMENTS.indexOf(source.needs)
      ? clusterOutage
      : undefined;
  const reloadCount = useObservable(reloadCounter);
  const needsLogin = useObservable(session.needsLogin);
  const liveHolder = useMemo<{ live: Live<T> }>(() => ({ live: {} }), inputs);
  const [, triggerRender] = useState<Live<T>>();
  useEffect(() => {
    const show = (live: Live<T>): void => {
      const isUnchanged = live.value === liveHolder.live.value && live.error === liveHolder.live.error;
      liveHolder.live = live;
      if (!isUnchanged) triggerRender(live);
    };
    if (outage !== undefined && liveHolder.live.error === undefined) {
      const { value, currentAt = 0 } = liveHolder.live;
      show({
        value,
        error: outage.error,
        currentAt: source.needs === "watches" ? Math.max(currentAt, outage.since) : currentAt,
      });
    }
    // Polling without a login would fill the audit log with refusals.
    if (needsLogin) return undefined;
    const abortController = new AbortController();
    void runWithRetries(source, liveHolder.live, outage === undefined, show, abortController.signal);
    return () => abortController.abort();
  }, [liveHolder, clusterOutage?.lacks, reloadCount, needsLogin]);
  const { live } = liveHolder;
  return outage === undefined || isPermanentError(live.error) ? live : { ...live, error: outage.error };
}

/** Returns true if a retry can't help. */
export function isPermanentError(error: Error | undefined): boolean {
  return error instanceof RefusedError && error.isPermanent;
}

/**
 * Runs a data source, and restarts it with backoff after each failure.
 *
 * @param isHealthy True if no cluster outage affects the source. In that case, the value of a watch counts as
 *   up to date until the watch fails.
 */
async function runWithRetries<T>(
  source: Source<T>,
  initialState: Live<T>,
  isHealthy: boolean,
  show: (live: Live<T>) => void,
  signal: AbortSignal,
): Promise<void> {
  let live = initialState;
  for (let failureCount = 1; !signal.aborted; failureCount += 1) {
    let firstValueAt = Infinity;
    try {
      for await (const value of source.run(signal, live.value)) {
        if (signal.aborted) return;
        firstValueAt = Math.min(firstValueAt, Date.now());
        live = { value, currentAt: Date.now() };
        show(live);
      }
      return;
    } catch (thrown) {
      if (signal.aborted) return;
      const wasWatching = source.needs === "watches" && isHealthy && firstValueAt < Infinity;
      live = {
        value: live.value,
        error: thrown as Error,
        currentAt: wasWatching ? Date.now() : live.currentAt,
      };
      show(live);
    }
    if (isPermanentError(live.error)) return;
    if (Date.now() - firstValueAt > BACKOFF_RESET_AFTER_MS) failureCount = 1;
    await pause(backOffMs(RETRY_BACK_OFF, failureCount), HIDDEN_TAB_RETRY_MS, signal);
  }
}

export interface PollingOptions {
  /** The polling interval. By default the value is loaded only once. */
  readonly everyMs?: number;
  /** The polling interval in a hidden tab. By default polling pauses until the tab is visible. */
  readonly hiddenEveryMs?: number;
  /** What the source needs to stay up to date. Default: a leader. */
  readonly needs?: Exclude<Requirement, "watches">;
}

/** Returns a data source that calls `load` once, or repeatedly if `everyMs` is set. */
export function polled<T>(
  load: (signal: AbortSignal, lastValue: T | undefined) => Promise<T>,
  { everyMs, hiddenEveryMs = Infinity, needs = "leader" }: PollingOptions,
): Source<T> {
  return {
    needs,
    async *run(signal, lastValue) {
      for (let value = lastValue; !signal.aborted;) {
        value = await load(signal, value);
        yield value;
        if (everyMs === undefined) return;
        await pause(everyMs, hiddenEveryMs, signal);
      }
    },
  };
}

/**
 * Waits for `ms`. If the browser tab is hidden after that, waits further until the tab is visible again or
 * `hiddenMs` have passed.
 */
async function pause(ms: number, hiddenMs: number, signal: AbortSignal): Promise<void> {
  await waitFor(ms, signal);
  if (document.hidden) await waitFor(hiddenMs, signal, "visibilitychange");
}

function waitFor(ms: number, signal: AbortSignal, wakeUpEvent?: "visibilitychange"): Promise<void> {
  return new Promise((resolve) => {
    const listenerCleanup = new AbortController();
    const stopWaiting = (): void => {
      clearTimeout(timer);
      listenerCleanup.abort();
      resolve();
    };
    const timer = ms === Infinity ? undefined : window.setTimeout(stopWaiting, ms);
    if (signal.aborted) return stopWaiting();
    signal.addEventListener("abort", stopWaiting, { signal: listenerCleanup.signal });
    if (wakeUpEvent !== undefined)
      document.addEventListener(wakeUpEvent, stopWaiting, { signal: listenerCleanup.signal });
  });
}
