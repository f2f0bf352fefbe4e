import type { RevisionTime } from "@quorate/inspection";
import { useEffect, useRef, useState } from "preact/hooks";
import { readRevisionTimes } from "../gateway/cluster";

/** A key may change many times a second. */
const GATHER_MS = 300;

/** Returns the times that are known of these revisions. Without them the page only says less, so a failure isn't shown. */
export function useRevisionTimes(revisions: readonly number[]): ReadonlyMap<number, RevisionTime> {
  const [times, setTimes] = useState<readonly RevisionTime[]>([]);
  const [asked, setAsked] = useState("");
  const wanted = revisions.join();
  const isDue = wanted !== asked && wanted !== "";
  const latest = useRef(revisions);
  latest.current = revisions;
  useEffect(() => {
    if (!isDue) return;
    const abort = new AbortController();
    const timer = window.setTimeout(
      () => {
        const now = latest.current;
        void readRevisionTimes(now, abort.signal)
          .then(setTimes, () => undefined)
          .then(() => setAsked(now.join()));
      },
      asked === "" ? 0 : GATHER_MS,
    );
    return () => {
      clearTimeout(timer);
      abort.abort();
    };
  }, [isDue, asked]);
  return new Map(times.map((time) => [time.revision, time]));
}
