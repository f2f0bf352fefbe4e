import { TIMED_REVISIONS_MAX, type RevisionTime } from "@quorate/inspection";
import { useRef } from "preact/hooks";
import { readRevisionTimes } from "../gateway/cluster";
import { polled, useLive } from "../loading";

/** A key may change many times a second. */
const GATHER_MS = 300;

interface Times {
  readonly asked: string;
  readonly byRevision: ReadonlyMap<number, RevisionTime>;
}

/** Returns the times that are known of these revisions. They never go out of date, and without them the page only says less. */
export function useRevisionTimes(revisions: readonly number[]): ReadonlyMap<number, RevisionTime> {
  const latest = useRef(revisions);
  latest.current = revisions;
  const load = async (signal: AbortSignal, last: Times | undefined): Promise<Times> => {
    const wanted = latest.current.slice(0, TIMED_REVISIONS_MAX);
    if (last?.asked === wanted.join()) return last;
    const times = wanted.length === 0 ? [] : await readRevisionTimes(wanted, signal);
    return { asked: wanted.join(), byRevision: new Map(times.map((time) => [time.revision, time])) };
  };
  return useLive(polled(load, { everyMs: GATHER_MS, needs: "gateway" }), []).value?.byRevision ?? new Map();
}
