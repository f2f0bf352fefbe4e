import { TIMED_REVISIONS_MAX, type RevisionTime } from "@quorate/inspection";
import { useRef } from "preact/hooks";
import { readRevisionTimes } from "../gateway/cluster";
import { polled, useLive } from "../loading";

/** The polling interval, which batches the requests for a key that changes many times a second. */
const BATCH_MS = 300;

interface Times {
  readonly requestKey: string;
  readonly byRevision: ReadonlyMap<number, RevisionTime>;
}

/**
 * Returns the write times of these revisions, as far as they are known. Errors are ignored: the times never
 * go stale, and without them the web UI only shows less.
 */
export function useRevisionTimes(revisions: readonly number[]): ReadonlyMap<number, RevisionTime> {
  const latest = useRef(revisions);
  latest.current = revisions;
  const load = async (signal: AbortSignal, last: Times | undefined): Promise<Times> => {
    const requested = latest.current.slice(0, TIMED_REVISIONS_MAX);
    if (last?.requestKey === requested.join()) return last;
    const times = requested.length === 0 ? [] : await readRevisionTimes(requested, signal);
    return { requestKey: requested.join(), byRevision: new Map(times.map((time) => [time.revision, time])) };
  };
  return useLive(polled(load, { everyMs: BATCH_MS, needs: "gateway" }), []).value?.byRevision ?? new Map();
}
