import { TIMED_REVISIONS_MAX, type RevisionTime } from "@quorate/inspection";
import { useRef } from "preact/hooks";
import { readRevisionTimes } from "../gateway/cluster";
import { polled, useLive } from "../loading";

/**
 * How often the write times of newly shown revisions are requested. Polling batches these requests if a key
 * changes many times a second.
 */
const POLL_INTERVAL_MS = 300;

interface LoadedRevisionTimes {
  /** The requested revisions, joined by commas. Used to skip a request if they haven't changed. */
  readonly requestKey: string;
  readonly byRevision: ReadonlyMap<number, RevisionTime>;
}

/**
 * A hook that returns the known write times of these revisions. Errors are ignored: write times never go
 * stale, and without them the web UI merely shows less detail.
 */
export function useRevisionTimes(revisions: readonly number[]): ReadonlyMap<number, RevisionTime> {
  const latestRevisions = useRef(revisions);
  latestRevisions.current = revisions;
  const load = async (
    signal: AbortSignal,
    lastTimes: LoadedRevisionTimes | undefined,
  ): Promise<LoadedRevisionTimes> => {
    const requestedRevisions = latestRevisions.current.slice(0, TIMED_REVISIONS_MAX);
    if (lastTimes?.requestKey === requestedRevisions.join()) return lastTimes;
    const times = requestedRevisions.length === 0 ? [] : await readRevisionTimes(requestedRevisions, signal);
    return {
      requestKey: requestedRevisions.join(),
      byRevision: new Map(times.map((time) => [time.revision, time])),
    };
  };
  return (
    useLive(polled(load, { everyMs: POLL_INTERVAL_MS, needs: "gateway" }), []).value?.byRevision ?? new Map()
  );
}
