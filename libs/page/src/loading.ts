import { useEffect, useState } from "preact/hooks";

export interface Loaded<T> {
  /** The last value. It stays after an error. */
  readonly value?: T | undefined;
  readonly error?: Error | undefined;
}

/** Runs `work` until `inputs` change or the component is removed. `work` passes its results to `show`. */
export function useWork<T>(
  work: (signal: AbortSignal, show: (loaded: Loaded<T>) => void) => Promise<void>,
  inputs: readonly unknown[],
): Loaded<T> {
  const [loaded, setLoaded] = useState<Loaded<T>>({});
  useEffect(() => {
    const abort = new AbortController();
    const show = (next: Loaded<T>): void => {
      if (!abort.signal.aborted) setLoaded(({ value }) => ({ value, ...next }));
    };
    setLoaded({});
    work(abort.signal, show).catch((error: unknown) => show({ error: error as Error }));
    return () => abort.abort();
  }, inputs);
  return loaded;
}

/** Loads a value, and again after each pause of `everyMs`. A hidden tab asks after `hiddenEveryMs`. */
export function useLoaded<T>(
  load: (signal: AbortSignal) => Promise<T>,
  inputs: readonly unknown[],
  everyMs?: number,
  hiddenEveryMs = Infinity,
): Loaded<T> {
  return useWork(async (signal, show) => {
    while (!signal.aborted) {
      try {
        show({ value: await load(signal) });
      } catch (error) {
        show({ error: error as Error });
      }
      if (everyMs === undefined) return;
      const dueAt = performance.now() + hiddenEveryMs;
      do await new Promise((resolve) => window.setTimeout(resolve, everyMs));
      while (document.hidden && !signal.aborted && performance.now() < dueAt);
    }
  }, inputs);
}
