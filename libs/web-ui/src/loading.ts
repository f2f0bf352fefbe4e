/**
 * The one way in which the page gets data. A view names a source, and `useLive` runs it, runs it again after a failure, and says when
 * its value is out of date.
 *
 * A watch that is silent looks like a store without changes, so a source can't always tell that it is behind. The overview, which is
 * polled twice a second, therefore serves as a heartbeat for all other sources: see {@link Outage}.
 *
 * Query libraries retry and poll too, but none resumes a stream at its last value, which is the larger half of this file's job.
 */
import { backOffMs } from "@quorate/base";
import { createContext } from "preact";
import { useContext, useEffect, useMemo, useState } from "preact/hooks";
import { RefusedError, session } from "./gateway/requests";
import { NEEDS, type Need, type Source } from "./gateway/source";
import { Observed, useObserved } from "./observed";

export interface Live<T> {
  /** The last value. It stays after an error. */
  readonly value?: T | undefined;
  /** Why there is no value, or why it is out of date. */
  readonly error?: Error | undefined;
  /** When the value was last known to be current, in milliseconds since 1970 by the browser's clock. */
  readonly currentAt?: number | undefined;
}

/** What the overview shows to be broken. Sources that need it count as out of date, and all sources run again when it begins or ends. */
export interface Outage {
  readonly lacks: Need;
  readonly error: Error;
  /** The time of the last overview without an outage. */
  readonly since: number;
}

export const OutageContext = createContext<Outage | undefined>(undefined);

const BACK_OFF = { firstMs: 250, maxMs: 3000 };
const HIDDEN_RETRY_MS = 15_000;
/** A run that has worked for this long resets the back-off. */
const STABLE_MS = 5000;

const reloads = new Observed(0);

/** Runs all sources again at once, such as after a write. */
export function reloadAll(): void {
  reloads.set(reloads.value + 1);
}

/** Follows a source while the component is shown. @param inputs All that the source depends on. A change drops the value. */
export function useLive<T>(source: Source<T>, inputs: readonly unknown[]): Live<T> {
  const anyOutage = useContext(OutageContext);
  const outage =
    anyOutage && NEEDS.indexOf(anyOutage.lacks) <= NEEDS.indexOf(source.needs) ? anyOutage : undefined;
  const reload = useObserved(reloads);
  const needsLogin = useObserved(session.needsLogin);
  const held = useMemo<{ live: Live<T> }>(() => ({ live: {} }), inputs);
  const [, setDrawn] = useState<Live<T>>();
  useEffect(() => {
    const show = (live: Live<T>): void => {
      const isSame = live.value === held.live.value && live.error === held.live.error;
      held.live = live;
      if (!isSame) setDrawn(live);
    };
    if (outage !== undefined && held.live.error === undefined) {
      const { value, currentAt = 0 } = held.live;
      show({
        value,
        error: outage.error,
        currentAt: source.needs === "watches" ? Math.max(currentAt, outage.since) : currentAt,
      });
    }
    // Asking on without a login would fill the audit log with refusals.
    if (needsLogin) return undefined;
    const abort = new AbortController();
    void keepRunning(source, held.live, outage === undefined, show, abort.signal);
    return () => abort.abort();
  }, [held, anyOutage?.lacks, reload, needsLogin]);
  const { live } = held;
  return outage === undefined || isFinal(live.error) ? live : { ...live, error: outage.error };
}

/** Returns true if asking again can't help. */
export function isFinal(error: Error | undefined): boolean {
  return error instanceof RefusedError && error.isFinal;
}

/** @param isHealthy No outage concerns the source. So a watch that fails was current until that moment. */
async function keepRunning<T>(
  source: Source<T>,
  before: Live<T>,
  isHealthy: boolean,
  show: (live: Live<T>) => void,
  signal: AbortSignal,
): Promise<void> {
  let live = before;
  for (let failures = 1; !signal.aborted; failures += 1) {
    let workedSince = Infinity;
    try {
      for await (const value of source.run(signal, live.value)) {
        if (signal.aborted) return;
        workedSince = Math.min(workedSince, Date.now());
        live = { value, currentAt: Date.now() };
        show(live);
      }
      return;
    } catch (thrown) {
      if (signal.aborted) return;
      const wasWatching = source.needs === "watches" && isHealthy && workedSince < Infinity;
      live = {
        value: live.value,
        error: thrown as Error,
        currentAt: wasWatching ? Date.now() : live.currentAt,
      };
      show(live);
    }
    if (isFinal(live.error)) return;
    if (Date.now() - workedSince > STABLE_MS) failures = 1;
    await pause(backOffMs(BACK_OFF, failures), HIDDEN_RETRY_MS, signal);
  }
}

export interface Polling {
  /** Default: the value is loaded once. */
  readonly everyMs?: number;
  /** The pause in a hidden tab. Default: until the tab is shown. */
  readonly hiddenEveryMs?: number;
  /** Default: a leader. */
  readonly needs?: Exclude<Need, "watches">;
}

/** Returns a source that asks again and again. */
export function polled<T>(
  load: (signal: AbortSignal, last: T | undefined) => Promise<T>,
  { everyMs, hiddenEveryMs = Infinity, needs = "leader" }: Polling,
): Source<T> {
  return {
    needs,
    async *run(signal, last) {
      for (let value = last; !signal.aborted;) {
        value = await load(signal, value);
        yield value;
        if (everyMs === undefined) return;
        await pause(everyMs, hiddenEveryMs, signal);
      }
    },
  };
}

/** Waits for `ms`, and in a hidden tab until it is shown again or `hiddenMs` have passed. */
async function pause(ms: number, hiddenMs: number, signal: AbortSignal): Promise<void> {
  await until(ms, signal);
  if (document.hidden) await until(hiddenMs, signal, "visibilitychange");
}

function until(ms: number, signal: AbortSignal, event?: "visibilitychange"): Promise<void> {
  return new Promise((resolve) => {
    const ended = new AbortController();
    const end = (): void => {
      clearTimeout(timer);
      ended.abort();
      resolve();
    };
    const timer = ms === Infinity ? undefined : window.setTimeout(end, ms);
    if (signal.aborted) return end();
    signal.addEventListener("abort", end, { signal: ended.signal });
    if (event !== undefined) document.addEventListener(event, end, { signal: ended.signal });
  });
}
